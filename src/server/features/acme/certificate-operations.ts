import { WRITTEN } from '../../admin/api/members.ts'
import { ApiError, operation } from '../../admin/api/operation.ts'
import { object, optional, text, word, type ValueOf } from '../../admin/api/schema.ts'
import { type CertificatesDocument, certificateList } from './certificate-documents.ts'
import type { Levers } from './ordering/levers.ts'

/** The reasons that a subscriber may give, with their codes (RFC 5280 §5.3.1). */
export const REVOCATION_REASONS = {
  unspecified: 0,
  key_compromise: 1,
  superseded: 4,
  cessation_of_operation: 5,
} as const

export type RevocationReason = keyof typeof REVOCATION_REASONS

interface Source {
  list(): CertificatesDocument
  /** Undefined while no port of the node has `tls.acme`. */
  levers(): Levers | undefined
}

const NO_ACME = new ApiError(409, 'no port of this node has tls.acme')

const params = {
  name: text('The host name or wildcard, as the list has it.', { maxLength: 253 }),
}

const requested = object('CertificateRequested', 'An order is about to begin.', {
  name: text('The name. `GET /api/v1/certificates` shows how its order goes.'),
  ...WRITTEN,
})

const revoked = object('CertificateRevoked', 'The authority has revoked the certificate.', {
  name: text('The name.'),
  next: word(
    '`renewal`: another one is being ordered. `removal`: nothing needs one, so it is deleted.',
    ['renewal', 'removal'],
  ),
  ...WRITTEN,
})

const account = object('AcmeAccount', 'The cluster has a new account.', {
  account_url: text('Its URL, as a CAA record names it in `accounturi`.'),
})

export type RequestedDocument = ValueOf<typeof requested>
export type RevokedDocument = ValueOf<typeof revoked>
export type AccountDocument = ValueOf<typeof account>

const listCertificates = operation({
  id: 'listCertificates',
  method: 'GET',
  path: '/certificates',
  scope: 'read',
  summary: 'The automatic certificates, and the state of their orders.',
  response: certificateList,
  respond: (source: Source) => source.list(),
})

const renewCertificate = operation({
  id: 'renewCertificate',
  method: 'POST',
  path: '/certificates/{name}/renew',
  scope: 'write',
  summary: 'Orders a certificate now, with a new key.',
  description:
    'It ends any wait after a failure, and takes a place beyond `acme.weekly_budget`. `warnings` ' +
    'names the limits of the authority that the order may hit.',
  params,
  response: requested,
  respond: async (source: Source, { params: { name } }) =>
    source.levers()?.renew(listedName(name)) ?? NO_ACME,
})

const revokeCertificate = operation({
  id: 'revokeCertificate',
  method: 'POST',
  path: '/certificates/{name}/revoke',
  scope: 'write',
  summary: 'Has the authority revoke a certificate, and replaces it.',
  description: 'The revoked certificate stays in use until the next one has arrived.',
  params,
  body: object('CertificateRevocation', 'Why the certificate is revoked.', {
    reason: optional(
      word(
        'The authority publishes it; `unspecified` by default.',
        Object.keys(REVOCATION_REASONS) as RevocationReason[],
      ),
    ),
  }),
  auditFields: ({ reason = 'unspecified' }) => ({ 'revocation-reason': reason }),
  response: revoked,
  respond: async (source: Source, { params: { name }, body }) =>
    source.levers()?.revoke(listedName(name), body.reason ?? 'unspecified') ?? NO_ACME,
})

const replaceAcmeAccount = operation({
  id: 'replaceAcmeAccount',
  method: 'POST',
  path: '/acme/account',
  scope: 'write',
  summary: 'Registers a new account at the authority, in place of the present one.',
  description: 'The certificates stay in use. Names that fail are tried again at once.',
  response: account,
  respond: async (source: Source) => source.levers()?.replaceAccount() ?? NO_ACME,
})

function listedName(name: string): string {
  return name.toLowerCase().replace(/\.$/, '')
}

export const OPERATIONS = [
  listCertificates,
  renewCertificate,
  revokeCertificate,
  replaceAcmeAccount,
]
