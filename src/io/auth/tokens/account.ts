import { createHash } from 'node:crypto'
import { lowercaseEmail } from '../../jwt/claims.ts'
import type { Grant } from './grant.ts'

/** An account has no `--` and no `-` at either end, so no prefix begins with another one. */
const ACCOUNT_PATTERN = /^(?:public|private)-[a-z\d]+(?:-[a-z\d]+)*--\*$/

/** The prefix of shares on a node without authentication, which has no accounts. */
export const ANONYMOUS_PREFIX = 'local--'

/** Leaves 21 characters of a DNS label for the name after `private-<account>--`. */
const ACCOUNT_LENGTH_MAX = 32
/** 82 bits in base 36, so nobody can search for a user name that maps to another's account. */
const HASH_LENGTH = 16
const HASH_SUFFIX = new RegExp(`-[a-z\\d]{${HASH_LENGTH}}$`)

/** The parts of a grant that determine its accounts. */
export type AccountGrant = Partial<
  Pick<Grant, 'subject' | 'listen' | 'isMapped' | 'accountPatterns' | 'agentPublicKey'>
>

/**
 * Maps a user name to a DNS-safe account name. `ann` stays as it is, and `Ann.Lee@example.com`
 * becomes `ann-lee-<hash>`. A user name that looks like a hashed account is hashed too. The result
 * is part of people's URLs, so it must never change.
 */
export function toAccountName(user: string): string {
  const isDnsSafe = user.length <= ACCOUNT_LENGTH_MAX && ACCOUNT_PATTERN.test(`public-${user}--*`)
  if (isDnsSafe && !HASH_SUFFIX.test(user)) return user
  const digest = createHash('sha256')
    .update(user.includes('@') ? lowercaseEmail(user) : user)
    .digest('hex')
  const hash = BigInt(`0x${digest}`).toString(36).slice(-HASH_LENGTH)
  const words = lowercaseEmail(user)
    .replace(/@.*/s, '')
    .match(/[a-z\d]+/g) ?? ['user']
  const slug = words.join('-').slice(0, ACCOUNT_LENGTH_MAX - HASH_LENGTH - 1)
  return `${slug.replace(/-$/, '')}-${hash}`
}

/** Returns the endpoint patterns on which a user may listen and connect. */
export function buildAccountPatterns(user: string): string[] {
  const account = toAccountName(user)
  return [`public-${account}--*`, `private-${account}--*`]
}

/** Returns the prefixes that a grant spells out, such as `public-ann--` for `public-ann--*`. */
export function getAccountPrefixes(grant: AccountGrant | undefined): string[] {
  // Devices choose their own names, from which their patterns are derived.
  if (grant === undefined || grant.agentPublicKey !== undefined) return []
  const patterns = (grant.isMapped ? grant.accountPatterns : grant.listen) ?? []
  return patterns
    .filter((pattern) => ACCOUNT_PATTERN.test(pattern))
    .map((pattern) => pattern.slice(0, -1))
}

/** Returns the account in an endpoint ID, prefix or pattern: `ann` for `public-ann--web`. */
export function parseAccountName(name: string): string | undefined {
  return /^(?:public|private)-([a-z\d]+(?:-[a-z\d]+)*)--/.exec(name)?.[1]
}

/** Whether a name has the form that `toAccountName` gives to email addresses and the like. */
export function isHashedAccountName(name: string): boolean {
  return name.length <= ACCOUNT_LENGTH_MAX && HASH_SUFFIX.test(name)
}

/**
 * Returns the account that a token belongs to: that of its subject, or else the one account that it
 * is confined to. A colleague's or a production token that also lists an account is not part of it.
 */
export function findOwnAccount(grant: AccountGrant): string | undefined {
  const accounts = getAccountPrefixes(grant).map(parseAccountName)
  if (accounts.length === 0) return undefined
  const { subject, listen = [] } = grant
  const subjectAccount = subject && toAccountName(subject)
  if (accounts.includes(subjectAccount)) return subjectAccount
  const [account] = accounts
  return listen.every((pattern) => parseAccountName(pattern) === account) ? account : undefined
}
