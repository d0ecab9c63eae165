import { buildAccountPatterns, toAccountName } from './account.ts'
import { type CallerSettings, getVerifiedEmail } from '../caller-settings.ts'
import {
  type ClaimTemplate,
  fillTemplate,
  matchTemplate,
  parseTemplate,
  getSeparators,
  isUnambiguous,
  type PlaceholderValues,
} from './claim-template.ts'
import {
  type Claims,
  getClaimValues,
  getEmailDomain,
  lowercaseEmail,
  parseDomainPattern,
} from '../../jwt/claims.ts'
import type { FailedClaim } from '../gates/denial.ts'
import type { Grant } from './grant.ts'
import { readHosts } from './host-grant.ts'
import { parseCondition, type MappingConfig } from '../issuer-settings.ts'
import { isReservedName } from '#std/reserved-name.ts'

/** The part of a grant that describes what the token may do. */
export type Permissions = Pick<
  Grant,
  'listen' | 'connect' | 'hosts' | 'admin' | 'adminScopes' | 'tenantId' | 'accountPatterns'
>

/**
 * Maximum number of ways in which a token's claims may match one mapping. Array claims can match
 * several times; further matches are ignored.
 */
const CLAIM_MATCHES_MAX = 100

/**
 * Matches a single lowercase DNS label. Placeholder values in host templates must match this
 * pattern. Otherwise a template could expand to a deeper subdomain or to someone else's host.
 */
const LABEL_PATTERN = /^[a-z\d-]+$/

interface Condition {
  readonly claim: string
  readonly pattern: string
  readonly template: ClaimTemplate
  /** Set if the pattern is `*@example.com`. */
  readonly domain: string | undefined
}

/** Why a mapping does not apply to a token. */
export interface Mismatch extends FailedClaim {
  /** How many of the mapping's conditions the token met before this one. */
  readonly metCount: number
}

/** Grants permissions to an issuer's tokens when their claims match the configured patterns. */
export class ClaimMapping {
  private readonly conditions: readonly Condition[]
  private readonly listen: readonly ClaimTemplate[]
  /** The `listen` templates that spell out an account's prefix, such as `public-{user}--*`. */
  private readonly accountTemplates: readonly ClaimTemplate[]
  private readonly accountClaim: string
  private readonly callerSettings: CallerSettings
  private readonly connect: readonly ClaimTemplate[]
  private readonly hosts: readonly ClaimTemplate[]
  private readonly tenant: ClaimTemplate
  private readonly admin: Grant['admin']
  private readonly adminScopes: readonly string[]
  /** The placeholder names and separators used in all permission templates. */
  private readonly placeholderNames: readonly string[]
  private readonly separators: readonly string[]

  constructor(
    { claims, account, listen, connect, hosts, tenant, admin, adminScopes }: MappingConfig,
    callerSettings: CallerSettings,
  ) {
    this.accountClaim = account
    this.callerSettings = callerSettings
    this.accountTemplates = listen.filter(isReservedName).map(parseTemplate)
    this.conditions = claims.map(parseCondition).map(([claim, pattern]) => ({
      claim,
      pattern,
      template: parseTemplate(pattern),
      domain: parseDomainPattern(pattern),
    }))
    this.listen = listen.map(parseTemplate)
    this.connect = connect.map(parseTemplate)
    this.hosts = hosts.map(parseTemplate)
    this.tenant = parseTemplate(tenant)
    this.admin = admin === 'none' ? undefined : admin
    this.adminScopes = adminScopes
    const templates = [...this.listen, ...this.connect, ...this.hosts, this.tenant]
    this.placeholderNames = templates.flatMap(({ names: placeholderNames }) => placeholderNames)
    this.separators = templates.flatMap(getSeparators)
  }

  /** Returns the permissions for these claims, or undefined if the claims do not match. */
  getPermissions(claims: Claims): Permissions | undefined {
    if (this.matchesUnverifiedDomain(claims)) return undefined
    const matches = this.findMatches(claims).filter((values) => this.areValuesSafe(values))
    const expand = (templates: readonly ClaimTemplate[]): string[] => [
      ...new Set(
        matches.flatMap((values) => templates.map((template) => fillTemplate(template, values))),
      ),
    ]
    // A token can belong to only one tenant.
    const [tenantId, ...otherTenants] = expand([this.tenant])
    if (tenantId === undefined || otherTenants.length > 0) return undefined
    const user = this.findUser(claims)
    const ownPatterns = user === undefined ? [] : buildAccountPatterns(user)
    const accountPatterns = this.matchesUnverifiedEmail(claims)
      ? []
      : [...ownPatterns, ...expand(this.accountTemplates)]
    if (this.accountClaim !== '' && (user === undefined || accountPatterns.length === 0))
      return undefined
    return {
      listen: [...ownPatterns, ...expand(this.listen)],
      connect: [...ownPatterns, ...expand(this.connect)],
      ...(accountPatterns.length > 0 && { accountPatterns }),
      hosts: readHosts(expand(this.hosts)),
      admin: this.admin,
      ...(this.adminScopes.length > 0 && { adminScopes: this.adminScopes }),
      tenantId: tenantId === '' ? undefined : tenantId,
    }
  }

  /** Finds the claim to blame. Call it only if `getPermissions` returned undefined. */
  explainMismatch(claims: Claims): Mismatch {
    const { conditions, accountClaim } = this
    const blame = (claim: string, expected: string, metCount = conditions.length): Mismatch => {
      const values = getClaimValues(claims, claim)
      return { claim, found: values.length > 1 ? values : values[0], expected, metCount }
    }
    for (const [index, { claim, pattern }] of conditions.entries()) {
      const matches = this.findMatches(claims, conditions.slice(0, index + 1))
      if (matches.length === 0) return blame(claim, pattern, index)
      const safeMatches = matches.filter((values) => this.areValuesSafe(values))
      if (safeMatches.length === 0)
        return blame(claim, `${pattern}, with values that are valid in the permissions`, index)
    }
    const unverified = blame('email_verified', 'true, or no such claim and trust_email')
    if (this.matchesUnverifiedDomain(claims)) return unverified
    if (accountClaim !== '' && this.matchesUnverifiedEmail(claims)) return unverified
    if (accountClaim !== '' && this.findUser(claims) === undefined) {
      const users = getClaimValues(claims, accountClaim)
      if (users.length !== 1 || users[0] === '') return blame(accountClaim, 'one username')
      if (accountClaim === 'email' && !this.hasVerifiedEmail(claims)) return unverified
      return blame(accountClaim, 'the verified email address; see email_claim and trust_email')
    }
    const source = conditions.find(({ template }) =>
      template.names.some((name) => this.tenant.names.includes(name)),
    )
    return blame(source?.claim ?? 'sub', 'values that select one tenant')
  }

  /** Returns the user name and account name, by which an operator can revoke the token. */
  getAccountAliases(claims: Claims): string[] {
    const user = this.findUser(claims)
    return user === undefined ? [] : [user, toAccountName(user)]
  }

  /** Returns the account claim's value, unless it is ambiguous or an unverified email address. */
  private findUser(claims: Claims): string | undefined {
    const { accountClaim, callerSettings } = this
    if (accountClaim === '') return undefined
    const [user = '', ...otherUsers] = getClaimValues(claims, accountClaim)
    if (user === '' || otherUsers.length > 0) return undefined
    // The issuer assigns `sub`. Any other claim may hold an address that the user typed.
    const isEmail = accountClaim === 'email' || (accountClaim !== 'sub' && user.includes('@'))
    const verifiedEmail = getVerifiedEmail(claims, callerSettings) ?? ''
    return !isEmail || lowercaseEmail(user) === lowercaseEmail(verifiedEmail) ? user : undefined
  }

  private matchesUnverifiedEmail(claims: Claims): boolean {
    return this.conditions.some(({ claim }) => claim === 'email') && !this.hasVerifiedEmail(claims)
  }

  private matchesUnverifiedDomain(claims: Claims): boolean {
    return (
      this.conditions.some(({ claim, domain }) => claim === 'email' && domain !== undefined) &&
      !this.hasVerifiedEmail(claims)
    )
  }

  private hasVerifiedEmail(claims: Claims): boolean {
    return getVerifiedEmail(claims, { ...this.callerSettings, emailClaim: 'email' }) !== undefined
  }

  private findMatches(claims: Claims, conditions = this.conditions): readonly PlaceholderValues[] {
    let matches: readonly PlaceholderValues[] = [new Map()]
    for (const condition of conditions) {
      const candidates = getClaimValues(claims, condition.claim)
      matches = matches
        .flatMap((boundValues) =>
          candidates.flatMap((text) => this.matchValue(condition, text, boundValues) ?? []),
        )
        .slice(0, CLAIM_MATCHES_MAX)
    }
    return matches
  }

  private matchValue(
    { claim, template, domain }: Condition,
    text: string,
    boundValues: PlaceholderValues,
  ): PlaceholderValues | undefined {
    if (domain !== undefined) return getEmailDomain(text) === domain ? boundValues : undefined
    const values = matchTemplate(template, text, boundValues)
    const isEmail = claim === 'email' || claim === this.callerSettings.emailClaim
    if (values !== undefined || !isEmail) return values
    // The domain of an address is case-insensitive (RFC 5321 §2.4).
    return matchTemplate(template, text.replace(/@.*/s, lowercaseEmail), boundValues)
  }

  /** Whether the values that have been captured so far can be substituted into the permissions. */
  private areValuesSafe(values: PlaceholderValues): boolean {
    return [...values].every(([name, value]) => this.isValueSafe(name, value))
  }

  private isValueSafe(name: string, value: string): boolean {
    return (
      (!this.placeholderNames.includes(name) || isUnambiguous(value, this.separators)) &&
      (!this.hosts.some(({ names }) => names.includes(name)) || LABEL_PATTERN.test(value))
    )
  }
}
