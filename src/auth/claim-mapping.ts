import { buildAccountPatterns, toAccountName } from './account.ts'
import { type CallerSettings, getVerifiedEmail } from './caller-settings.ts'
import {
  type ClaimTemplate,
  fillTemplate,
  matchTemplate,
  parseTemplate,
  getSeparators,
  isUnambiguous,
  type PlaceholderValues,
} from './claim-template.ts'
import { type Claims, getClaimValues, lowercaseEmail } from './claims.ts'
import type { Grant } from './grant.ts'
import { readHosts } from './host-grant.ts'
import { parseCondition, type MappingConfig } from './issuer-settings.ts'
import { isReservedName } from '../std/reserved-name.ts'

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

/** Grants permissions to an issuer's tokens when their claims match the configured patterns. */
export class ClaimMapping {
  private readonly conditions: readonly (readonly [claim: string, ClaimTemplate])[]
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
    this.conditions = claims
      .map(parseCondition)
      .map(([claim, text]) => [claim, parseTemplate(text)])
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
    return (
      this.conditions.some(([claim]) => claim === 'email') &&
      getVerifiedEmail(claims, { ...this.callerSettings, emailClaim: 'email' }) === undefined
    )
  }

  private findMatches(claims: Claims): readonly PlaceholderValues[] {
    let matches: readonly PlaceholderValues[] = [new Map()]
    for (const [claim, template] of this.conditions) {
      const candidates = getClaimValues(claims, claim)
      matches = matches
        .flatMap((boundValues) =>
          candidates.flatMap((text) => matchTemplate(template, text, boundValues) ?? []),
        )
        .slice(0, CLAIM_MATCHES_MAX)
    }
    return matches
  }

  private areValuesSafe(values: PlaceholderValues): boolean {
    const getValue = (name: string): string => values.get(name) ?? ''
    return (
      this.placeholderNames.every((name) => isUnambiguous(getValue(name), this.separators)) &&
      this.hosts.every(({ names: placeholderNames }) =>
        placeholderNames.every((name) => LABEL_PATTERN.test(getValue(name))),
      )
    )
  }
}
