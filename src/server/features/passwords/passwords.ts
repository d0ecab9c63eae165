import { hash as digest, randomBytes } from 'node:crypto'
import { DENIALS } from '#io/auth/gates/denial.ts'
import { whenResolved } from '#io/auth/gates/port-gate.ts'
import { readUsersFile } from '#io/auth/users-file.ts'
import { FileWatch } from '#io/config/reload/file-watch.ts'
import { headerValue, withoutHeader } from '#core/http/headers.ts'
import type { Logger } from '#io/log/logger.ts'
import { type LocalReply, requestError } from '#io/net/http/local-reply.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { clientNetwork } from '#std/client-network.ts'
import { describeError } from '#std/errors.ts'
import type { AccessMethod, AuthResult } from '../../ingress/access/access-method.ts'
import type { Verdict, AccessRequest } from '../../ingress/access/access-request.ts'
import type { AccessRules } from '../../ingress/access/rules/access-rules.ts'
import { checkUsersFile } from '../../ingress/access/rules/rule-problems.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import { defineFeature } from '../feature.ts'
import { BcryptThread, type PasswordCheckResult } from './bcrypt-thread.ts'
import { BASIC_CHALLENGE, parseBasicAuth } from '#io/net/http/basic-auth.ts'

/**
 * The Basic auth challenge (RFC 7617 §2.1). The realm is fixed, since browsers do not show it and
 * cache a password per origin.
 */

/** The response to a wrong password. Like an invalid token, it counts towards an IP ban. */
const WRONG_PASSWORD_REPLY = {
  ...DENIALS['invalid-token'],
  error: 'wrong user or password',
  headers: BASIC_CHALLENGE,
}
const BUSY_REPLY = { ...DENIALS.busy, error: 'too many passwords to verify' } as const
/**
 * The response to a rate-limited client. It counts towards an IP ban, because these rejections are
 * immediate and a flood of them could saturate the event loop.
 */
const RATE_LIMITED_REPLY = {
  ...DENIALS['invalid-token'],
  status: 429,
  error: 'too many wrong passwords',
  headers: { 'Retry-After': '5' },
}
const REFUSAL_REPLIES = {
  different: WRONG_PASSWORD_REPLY,
  busy: BUSY_REPLY,
  limited: RATE_LIMITED_REPLY,
} as const
const NO_USERS_REPLY = { ...DENIALS.unavailable, error: 'the users file cannot be read' } as const

/**
 * The `basic` access method (RFC 7617): authenticates the users in a rule's `users_file`, and
 * reloads the file when it changes.
 */
class Passwords implements AccessMethod {
  readonly name = 'basic'
  /** One problem for each users file that admits nobody. */
  problems: ProblemDetails[] = []
  private readonly logger: Logger
  private readonly thread: BcryptThread
  /** The user lists by file path. Undefined for a file that cannot be read. */
  private userLists = new Map<string, UserList | undefined>()
  private readonly fileWatch = new FileWatch(() => this.loadUserLists([...this.userLists.keys()]))

  constructor(rules: AccessRules, logger: Logger) {
    this.logger = logger
    this.thread = new BcryptThread((error) =>
      logger.error('the bcrypt worker thread failed', { reason: describeError(error) }),
    )
    const reloadFiles = (): void =>
      this.loadUserLists(rules.all.flatMap(({ usersFile }) => usersFile || []))
    rules.watch(reloadFiles)
    reloadFiles()
  }

  identify(
    accessRequest: AccessRequest,
    rule: AccessRule,
  ): AuthResult | Verdict | Promise<AuthResult | Verdict> {
    const { headers } = accessRequest.request
    const credentials = parseBasicAuth(headerValue(headers, 'authorization') ?? '')
    if (credentials === undefined) return undefined
    const { user, password } = credentials
    if (user === undefined) return WRONG_PASSWORD_REPLY
    const users = this.userLists.get(rule.usersFile)
    if (users === undefined) return NO_USERS_REPLY
    return whenResolved(users.check(user, password, accessRequest.clientAddress), (comparison) => {
      if (comparison !== 'same') return REFUSAL_REPLIES[comparison]
      const remainingHeaders = withoutHeader(headers, 'authorization')
      return { method: this.name, caller: { subject: user }, headers: remainingHeaders }
    })
  }

  challenge(): LocalReply {
    return { ...requestError(401, 'missing authorization'), headers: BASIC_CHALLENGE }
  }

  private loadUserLists(paths: readonly string[]): void {
    this.fileWatch.watch(paths)
    this.problems = []
    this.userLists = new Map(Array.from(new Set(paths), (path) => [path, this.loadUserList(path)]))
  }

  private loadUserList(path: string): UserList | undefined {
    const { hashes, errors } = readUsersFile(path)
    const [reason] = errors
    const logFields = { reason, mistakes: errors.length }
    if (reason !== undefined)
      this.logger.error('users_file has errors; the affected users are denied', logFields)
    this.problems.push(...checkUsersFile(path, hashes?.size))
    return hashes && new UserList(hashes, this.thread)
  }
}

export const passwords = defineFeature({
  build: ({ accessRules, logger }, primary) => {
    const accessMethod = new Passwords(accessRules, logger.child('auth'))
    primary?.problems.watch(() => accessMethod.problems)
    return { accessMethod }
  },
})

/** The maximum number of authenticated clients cached per user. */
export const CLIENTS_PER_USER_MAX = 1_000
/**
 * How many distinct wrong passwords a client may send for a user before the client is evicted from
 * the password cache.
 */
export const FAILED_ATTEMPTS_MAX = 3

/** A user's most recently accepted password. */
interface AcceptedPassword {
  readonly key: string
  /**
   * The clients that have authenticated with this password, oldest first. Each maps to the digests
   * of the wrong passwords that it has sent since.
   */
  readonly clients: Map<string, string[]>
}

/**
 * The users in one version of a users file. Successful bcrypt checks are cached, so a client's
 * later requests only cost a SHA-256 digest.
 *
 * An unrestricted cache would let attackers test passwords at SHA-256 speed. The cache therefore
 * applies only to a client that has already sent the correct password, and only until that client
 * sends several wrong ones. All other clients queue for the rate-limited bcrypt thread.
 */
export class UserList {
  private readonly hashes: ReadonlyMap<string, string>
  private readonly thread: Pick<BcryptThread, 'compare'>
  private readonly salt = randomBytes(16).toString('base64')
  /** The cache of verified passwords, keyed by user name. */
  private readonly acceptedPasswords = new Map<string, AcceptedPassword>()
  /**
   * In-flight password checks by user and client. Identical requests share one check, because a
   * page load sends the same password many times at once. Only the latest check is shared;
   * otherwise an attacker could test guesses against a correct password that is still queued.
   */
  private readonly pendingChecks = new Map<
    string,
    { key: string; outcome: Promise<PasswordCheckResult> }
  >()

  constructor(hashes: ReadonlyMap<string, string>, thread: Pick<BcryptThread, 'compare'>) {
    this.hashes = hashes
    this.thread = thread
  }

  check(
    user: string,
    password: string,
    address: string,
  ): PasswordCheckResult | Promise<PasswordCheckResult> {
    const key = digest('sha256', `${this.salt}${user}:${password}`, 'base64')
    const client = clientNetwork(address)
    if (this.isCached(user, key, client)) return 'same'
    // Hash even for an unknown user, so that timing does not reveal which user names exist.
    const [fallbackHash] = this.hashes.values()
    const hash = this.hashes.get(user) ?? fallbackHash
    if (hash === undefined) return 'different'
    const checkKey = `${user}:${client}`
    const latestCheck = this.pendingChecks.get(checkKey)
    if (latestCheck?.key === key) return latestCheck.outcome
    const isAlreadyVerified = (): boolean => this.acceptedPasswords.get(user)?.key === key
    const outcome = this.thread
      .compare({ client, password, hash, isAlreadyVerified })
      .then((comparison) => {
        if (this.pendingChecks.get(checkKey)?.key === key) this.pendingChecks.delete(checkKey)
        if (comparison !== 'same') return comparison
        if (!this.hashes.has(user)) return 'different'
        this.cachePassword(user, key, client)
        return comparison
      })
    this.pendingChecks.set(checkKey, { key, outcome })
    return outcome
  }

  /**
   * Whether this client has already authenticated with this password. A different password is
   * recorded as a failed attempt.
   */
  private isCached(user: string, key: string, client: string): boolean {
    const acceptedPassword = this.acceptedPasswords.get(user)
    const failedAttempts = acceptedPassword?.clients.get(client)
    if (acceptedPassword === undefined || failedAttempts === undefined) return false
    if (acceptedPassword.key === key) return true
    if (!failedAttempts.includes(key)) failedAttempts.push(key)
    if (failedAttempts.length > FAILED_ATTEMPTS_MAX) acceptedPassword.clients.delete(client)
    return false
  }

  private cachePassword(user: string, key: string, client: string): void {
    const previousPassword = this.acceptedPasswords.get(user)
    const clients =
      previousPassword?.key === key
        ? previousPassword.clients
        : new BoundedMap<string, string[]>(CLIENTS_PER_USER_MAX)
    this.acceptedPasswords.set(user, { key, clients: clients.set(client, []) })
  }
}
