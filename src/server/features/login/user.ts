import { hash } from 'node:crypto'
import type { CallerSettings } from '../../../auth/caller-settings.ts'
import type { Claims } from '../../../auth/claims.ts'
import { type Caller, callerFromClaims, getCallerValues } from '../../access/caller.ts'
import { type ClaimCondition, parseClaimConditions } from '../../access/rules/claim-conditions.ts'
import type { ProvidedClaims } from './provider.ts'

/** The caller details stored in a session. */
export interface User extends Caller {
  /** All of the user's groups if they fit; otherwise only those that the rules need. */
  readonly groups: readonly string[]
  /** For each other claim that the rules refer to, the user's values that satisfy them. */
  readonly claims: Readonly<Record<string, readonly string[]>>
  /** The digest of the ClaimRequirements for which the stored claims were selected. */
  readonly chosenFor: string
}

/** Keeps the cookie well below the 4096 bytes that browsers must support (RFC 6265 §6.1). */
const GROUPS_BYTES_MAX = 1_024

const ALWAYS_KEPT = new Set(['sub', 'email', 'groups'])

/** An ID token with none of these claims has no profile information beyond the subject. */
const PROFILE_CLAIMS = ['email', 'groups', 'name', 'preferred_username', 'upn', 'unique_name']

/** The claims that one site's access rules require. */
export class ClaimRequirements {
  readonly digest: string
  private readonly conditions: readonly ClaimCondition[]
  private readonly settings: CallerSettings

  constructor(rules: readonly { readonly claims: readonly string[] }[], settings: CallerSettings) {
    const { emailClaim, groupsClaim, trustEmail } = settings
    const ruleClaims = rules.map(({ claims }) => claims)
    // When these settings are unset, the digest matches that of 0.3.0 nodes, which may serve the
    // same browser.
    const claimSettings = [emailClaim, groupsClaim, trustEmail]
    const digestInput = claimSettings.some(Boolean) ? [ruleClaims, claimSettings] : ruleClaims
    this.conditions = ruleClaims.flatMap((claims) => parseClaimConditions(claims))
    this.settings = settings
    this.digest = hash('sha256', JSON.stringify(digestInput), 'base64url')
  }

  /**
   * Whether userinfo is needed: the ID token lacks a claim that a rule or setting refers to, or the
   * provider omits the whole profile from it (OIDC Core §5.4).
   */
  readonly areMissingIn = (idToken: Claims): boolean => {
    const { nameClaim, emailClaim, groupsClaim } = this.settings
    const caller = callerFromClaims(idToken, this.settings)
    const configuredClaims = [nameClaim, emailClaim && 'email', groupsClaim && 'groups'].filter(
      Boolean,
    )
    const names = [...this.conditions.map(({ name }) => name), ...configuredClaims]
    const lacksProfile = !PROFILE_CLAIMS.some((name) => name in idToken)
    return lacksProfile || names.some((name) => getCallerValues(caller, name).length === 0)
  }

  toUser({ idToken, userinfo }: ProvidedClaims): User {
    const { conditions, settings } = this
    const caller = callerFromClaims({ ...userinfo, ...idToken }, settings)
    // Evaluate each source separately, because a source can only verify its own email address.
    const [tokenCaller, userinfoCaller] = [
      callerFromClaims(idToken, settings),
      callerFromClaims(userinfo, settings),
    ]
    const email = tokenCaller.email ?? userinfoCaller.email
    const claims = new Map<string, string[]>()
    for (const { name, accepts } of conditions) {
      const kept = claims.get(name) ?? []
      // One matching value is enough to satisfy a rule, however many the user has.
      const value = kept.some(accepts) ? undefined : getCallerValues(caller, name).find(accepts)
      claims.set(name, value === undefined ? kept : [...kept, value])
    }
    const { issuer, name, groups = [], aliases = [] } = caller
    const isRequired = (group: string): boolean =>
      conditions.some((condition) => condition.name === 'groups' && condition.accepts(group))
    return {
      issuer,
      subject: idToken.sub,
      name,
      email,
      // Revocations also match on `name` and `email`, so they need not be repeated here.
      aliases: aliases.filter((alias) => alias !== name && alias !== email),
      groups: [groups, groups.filter(isRequired)].find(fitsInCookie) ?? claims.get('groups') ?? [],
      claims: Object.fromEntries([...claims].filter(([claim]) => !ALWAYS_KEPT.has(claim))),
      chosenFor: this.digest,
    }
  }
}

function fitsInCookie(groups: readonly string[]): boolean {
  return Buffer.byteLength(JSON.stringify(groups)) <= GROUPS_BYTES_MAX
}
