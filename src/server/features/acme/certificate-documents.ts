import { WRITTEN } from '../../admin/api/members.ts'
import {
  integer,
  list,
  object,
  optional,
  text,
  time,
  type ValueOf,
  word,
} from '../../admin/api/schema.ts'

export const CERTIFICATE_STATES = ['valid', 'pending', 'deferred', 'failing', 'ineligible'] as const

export type CertificateState = (typeof CERTIFICATE_STATES)[number]

const certificate = object('Certificate', 'A host name that gets an automatic certificate.', {
  name: text('The host name, or a wildcard such as `*.piko.example.com`.'),
  state: word(
    '`valid`: it has a certificate. `pending`: a valid one is being ordered. `deferred`: it ' +
      'waits for the weekly budget. `failing`: the last order failed; with `expires`, the ' +
      'certificate before serves until then. `ineligible`: it cannot be ordered with this name ' +
      'or these settings.',
    CERTIFICATE_STATES,
  ),
  source: word('Whether the settings name it, or an endpoint needs it.', ['settings', 'endpoint']),
  issued: optional(time('From when the certificate is valid; missing without one.')),
  expires: optional(time('When the certificate expires, or has expired; missing without one.')),
  revoked: optional(time('When an operator has revoked the certificate that is still in use.')),
  next_attempt: optional(time('When it is ordered or renewed next; missing if nothing needs it.')),
  explanation_url: optional(text('A page on which the authority explains the time of renewal.')),
  failures: integer('How many attempts in a row have failed.'),
  last_error: optional(text('Why the last attempt failed, or why none is made.')),
})

const delegation = object('Delegation', 'An NS record that has to lead to the nodes.', {
  domain: text('The record is at `_acme-challenge.<domain>`.'),
  name_server: text('The host that the record names.'),
})

export const certificateList = object('Certificates', 'The automatic certificates.', {
  directory: optional(text('The authority; missing if no port has `tls.acme`.')),
  account_url: optional(text("The cluster's account at the authority, once it is registered.")),
  certificates: list('Sorted by name.', certificate),
  delegations: optional(list('Missing without `acme.dns.bind_addr`.', delegation)),
})

export type CertificateDocument = ValueOf<typeof certificate>
export type CertificatesDocument = ValueOf<typeof certificateList>

/** The reasons that a subscriber may give, with their codes (RFC 5280 §5.3.1). */
export const REVOCATION_REASONS = {
  unspecified: 0,
  key_compromise: 1,
  superseded: 4,
  cessation_of_operation: 5,
} as const

export type RevocationReason = keyof typeof REVOCATION_REASONS

export const certificateRequested = object('CertificateRequested', 'An order is about to begin.', {
  name: text('The name. `GET /api/v1/certificates` shows how its order goes.'),
  ...WRITTEN,
})

export const certificateRevoked = object(
  'CertificateRevoked',
  'The authority has revoked the certificate.',
  {
    name: text('The name.'),
    next: word(
      '`renewal`: another one is being ordered. `removal`: nothing needs one, so it is deleted.',
      ['renewal', 'removal'],
    ),
    ...WRITTEN,
  },
)

export const acmeAccount = object('AcmeAccount', 'The cluster has a new account.', {
  account_url: text('Its URL, as a CAA record names it in `accounturi`.'),
})

export type RequestedDocument = ValueOf<typeof certificateRequested>
export type RevokedDocument = ValueOf<typeof certificateRevoked>
export type AccountDocument = ValueOf<typeof acmeAccount>
