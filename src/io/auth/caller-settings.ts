import { flag } from '../config/schema/number-fields.ts'
import type { ConfigOf, Diagnostic, Section } from '../config/schema/section.ts'
import { text } from '../config/schema/text-fields.ts'
import { type Claims, getClaimValues } from '../jwt/claims.ts'

/**
 * Settings that select which claims hold a caller's name, email address and groups. Shared by login
 * providers and token issuers.
 */
export const callerFields = {
  nameClaim: text({
    ifEmpty: 'deliberate',
    help:
      "Claim that holds the caller's name, such as preferred_username or upn. The name is " +
      'passed to services and shown in logs. The sub claim is used if this setting is empty ' +
      'or the token lacks the claim.',
  }),
  emailClaim: text({
    ifEmpty: 'deliberate',
    help: "Claim that holds the caller's email address. Defaults to email.",
  }),
  groupsClaim: text({
    ifEmpty: 'deliberate',
    help: "Claim that holds the caller's groups, such as realm_access/roles. Defaults to groups.",
  }),
  trustEmail: flag({
    help:
      "Trust a token's email address even if the email_verified claim is missing. Enable " +
      'this only if users cannot choose their own address at the identity provider.',
  }),
}

export type CallerSettings = ConfigOf<Section<typeof callerFields>>

export function* validateCallerSettings({
  emailClaim,
  trustEmail,
}: CallerSettings): Generator<Diagnostic> {
  if (emailClaim === '' || emailClaim === 'email' || trustEmail) return
  const cause = 'email_verified applies only to the standard email claim'
  yield { at: 'email_claim', text: `email_claim ${emailClaim} needs trust_email: ${cause}` }
}

/** The maximum length of an email address (RFC 5321 §4.5.3.1.3). */
const EMAIL_LENGTH_MAX = 254

/**
 * Returns the email address only if it is verified, since many IdPs let users enter any address.
 * Amazon Cognito sends `email_verified` as a string.
 */
export function getVerifiedEmail(claims: Claims, settings: CallerSettings): string | undefined {
  const claim = settings.emailClaim || 'email'
  const [email] = getClaimValues(claims, claim)
  const [verifiedClaim] = claim === 'email' ? getClaimValues(claims, 'email_verified') : []
  const isVerified = verifiedClaim === undefined ? settings.trustEmail : verifiedClaim === 'true'
  return isVerified && email !== undefined && email.length <= EMAIL_LENGTH_MAX ? email : undefined
}
