import { WRITE_RESULT_PROPERTIES } from '../../admin/api/property-schemas.ts'
import {
  integer,
  list,
  object,
  optional,
  text,
  time,
  type InferValue,
  stringEnum,
} from '../../admin/api/schema.ts'

export const CERTIFICATE_STATES = ['valid', 'pending', 'deferred', 'failing', 'ineligible'] as const

export type CertificateState = (typeof CERTIFICATE_STATES)[number]

const certificateSchema = object('Certificate', 'A host name that gets an automatic certificate.', {
  name: text('The host name, or a wildcard such as `*.piko.example.com`.'),
  state: stringEnum(
    '`valid`: the name has a certificate. `pending`: a certificate is being ordered. ' +
      '`deferred`: the order is delayed by the `acme.weekly_budget` rate limit. `failing`: the ' +
      'last order failed; if `expires` is set, the previous certificate is served until then. ' +
      '`ineligible`: no certificate can be ordered for this name with the current settings.',
    CERTIFICATE_STATES,
  ),
  source: stringEnum('Whether the name comes from the configuration or from an endpoint.', [
    'settings',
    'endpoint',
  ]),
  issued: optional(
    time("The start of the certificate's validity period. Omitted if there is no certificate."),
  ),
  expires: optional(
    time('When the certificate expires or expired. Omitted if there is no certificate.'),
  ),
  revoked: optional(
    time(
      'When an operator revoked the current certificate. The revoked certificate is still ' +
        'served until it is replaced.',
    ),
  ),
  next_attempt: optional(
    time(
      'When the certificate will next be ordered or renewed. Omitted if the host name no ' +
        'longer needs a certificate.',
    ),
  ),
  explanation_url: optional(
    text('The URL of a page on which the CA explains its suggested renewal time.'),
  ),
  failures: integer('The number of consecutive failed attempts.'),
  last_error: optional(
    text(
      'The error from the last attempt to order the certificate, or the reason why Piko is ' +
        'not ordering it.',
    ),
  ),
})

const delegationSchema = object(
  'Delegation',
  'An NS record that delegates dns-01 challenges to the Piko nodes.',
  {
    domain: text('The delegated domain. The NS record belongs at `_acme-challenge.<domain>`.'),
    name_server: text('The name server that the record must point to.'),
  },
)

export const certificateListSchema = object('Certificates', 'The automatic certificates.', {
  directory: optional(text("The CA's directory URL. Omitted if no port has `tls.acme`.")),
  account_url: optional(text("The URL of the cluster's ACME account, once it is registered.")),
  certificates: list('The certificates, sorted by host name.', certificateSchema),
  delegations: optional(
    list('The required NS records. Omitted if `acme.dns.bind_addr` is not set.', delegationSchema),
  ),
})

export type CertificateDocument = InferValue<typeof certificateSchema>
export type CertificatesDocument = InferValue<typeof certificateListSchema>

/** The revocation reasons that a certificate owner may give, with their codes (RFC 5280 §5.3.1). */
export const REVOCATION_REASONS = {
  unspecified: 0,
  key_compromise: 1,
  superseded: 4,
  cessation_of_operation: 5,
} as const

export type RevocationReason = keyof typeof REVOCATION_REASONS

export const orderRequestedSchema = object(
  'CertificateRequested',
  'Confirms that a certificate order has been requested.',
  {
    name: text("The host name. Use `GET /api/v1/certificates` to check the order's progress."),
    ...WRITE_RESULT_PROPERTIES,
  },
)

export const revokedSchema = object(
  'CertificateRevoked',
  'Confirms that the CA has revoked the certificate.',
  {
    name: text('The host name.'),
    next: stringEnum(
      'What happens next. `renewal`: a replacement is being ordered. `removal`: the ' +
        'certificate is deleted, because it is no longer needed.',
      ['renewal', 'removal'],
    ),
    ...WRITE_RESULT_PROPERTIES,
  },
)

export const acmeAccountSchema = object('AcmeAccount', "The cluster's new ACME account.", {
  account_url: text('The account URL, as used in the `accounturi` parameter of a CAA record.'),
})

export type OrderRequestedDocument = InferValue<typeof orderRequestedSchema>
export type RevokedDocument = InferValue<typeof revokedSchema>
export type AccountDocument = InferValue<typeof acmeAccountSchema>
