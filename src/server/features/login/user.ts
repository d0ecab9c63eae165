import { hash } from 'node:crypto'
import type { CallerSettings } from '#io/auth/caller-settings.ts'
import type { Claims } from '#io/jwt/claims.ts'
import { type Caller, callerFromClaims, getCallerValues } from '../../ingress/access/caller.ts'
import {
  type ClaimCondition,
  parseClaimConditions,
} from '../../ingress/access/rules/claim-conditions.ts'
import type { ProvidedClaims } from './provider.ts'

/** The caller details stored in a session. */
export interface User extends Caller {
  /**
   * All of the user's groups if they fit in the cookie; otherwise only the groups that the access
   * rules require.
   */
  readonly groups: readonly string[]
  /** The other claims that the access rules refer to, reduced to the values that satisfy a rule. */
  readonly claims: Readonly<Record<string, readonly string[]>>
  /**
   * The hash of the claim requirements at login. Used to detect that the access rules have changed
   * since then.
   */
  readonly chosenFor: string
}

/**
 * The size limit for the groups in a session. Keeps the cookie well below the 4096 bytes that
 * browsers must support (RFC 6265 §6.1).
 */
const GROUPS_BYTES_MAX = 1_024

const DEDICATED_CLAIMS = new Set(['sub', 'email', 'groups'])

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
    // If no claim settings are set, hash only the rules. Session cookies store this digest, so a
    // change would make them all look outdated.
    const claimSettings = [emailClaim, groupsClaim, trustEmail]
    const digestInput = claimSettings.some(Boolean) ? [ruleClaims, claimSettings] : ruleClaims
    this.conditions = ruleClaims.flatMap((claims) => parseClaimConditions(claims))
    this.settings = settings
    this.digest = hash('sha256', JSON.stringify(digestInput), 'base64url')
  }

  /**
   * Whether the userinfo endpoint must be queried. True if the ID token lacks a claim that a rule
   * or setting refers to, or has no profile claims at all (OIDC Core §5.4).
   */
  readonly needsUserinfo = (idToken: Claims): boolean => {
    const { nameClaim, emailClaim, groupsClaim } = this.settings
    const caller = callerFromClaims(idToken, this.settings)
    const configuredClaims = [nameClaim, emailClaim && 'email', groupsClaim && 'groups'].filter(
      Boolean,
    )
    const claimNames = [...this.conditions.map(({ name }) => name), ...configuredClaims]
    const lacksProfile = !PROFILE_CLAIMS.some((name) => name in idToken)
    return lacksProfile || claimNames.some((name) => getCallerValues(caller, name).length === 0)
  }

  toUser({ idToken, userinfo }: ProvidedClaims): User {
    const { conditions, settings } = this
    const caller = callerFromClaims({ ...userinfo, ...idToken }, settings)
    // Read the ID token and userinfo separately, because each `email_verified` claim applies only
    // to the email address from the same source.
    const [tokenCaller, userinfoCaller] = [
      callerFromClaims(idToken, settings),
      callerFromClaims(userinfo, settings),
    ]
    const email = tokenCaller.email ?? userinfoCaller.email
    const claims = new Map<string, string[]>()
    for (const { name, accepts } of conditions) {
      const storedValues = claims.get(name) ?? []
      // Store only one matching value per condition, since that is enough to satisfy the rule.
      const value = storedValues.some(accepts)
        ? undefined
        : getCallerValues(caller, name).find(accepts)
      claims.set(name, value === undefined ? storedValues : [...storedValues, value])
    }
    const { issuer, name, groups = [], aliases = [] } = caller
    const isRequired = (group: string): boolean =>
      conditions.some((condition) => condition.name === 'groups' && condition.accepts(group))
    return {
      issuer,
      subject: idToken.sub,
      name,
      email,
      // Omit aliases that equal `name` or `email`, since revocations already match on those.
      aliases: aliases.filter((alias) => alias !== name && alias !== email),
      groups: [groups, groups.filter(isRequired)].find(fitsInCookie) ?? claims.get('groups') ?? [],
      claims: Object.fromEntries([...claims].filter(([claim]) => !DEDICATED_CLAIMS.has(claim))),
      chosenFor: this.digest,
    }
  }
}

function fitsInCookie(groups: readonly string[]): boolean {
  return Buffer.byteLength(JSON.stringify(groups)) <= GROUPS_BYTES_MAX
}
