import { flag } from '../config/schema/number-fields.ts'
import type { ConfigOf, Diagnostic, Section } from '../config/schema/section.ts'
import { text } from '../config/schema/text-fields.ts'

/**
 * Settings that select which claims hold a caller's name, email address and groups. Shared by login
 * providers and token issuers.
 */
export const callerFields = {
  nameClaim: text({
    ifEmpty: 'deliberate',
    help:
      "Claim that holds the caller's name as shown to services and in logs, such as " +
      'preferred_username or upn. Falls back to sub if unset or missing from the token.',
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
      'Trust email addresses without the email_verified claim. Enable this only if users ' +
      'cannot choose their own address at the provider.',
  }),
}

export type CallerSettings = ConfigOf<Section<typeof callerFields>>

export function* validateCallerSettings({
  emailClaim,
  trustEmail,
}: CallerSettings): Generator<Diagnostic> {
  if (emailClaim === '' || emailClaim === 'email' || trustEmail) return
  const cause = 'email_verified speaks of the claim email only'
  yield { at: 'email_claim', text: `email_claim ${emailClaim} needs trust_email: ${cause}` }
}
