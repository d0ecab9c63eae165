import { ApiError, operation } from '../../admin/api/operation.ts'
import { object, optional, text, word } from '../../admin/api/schema.ts'
import {
  acmeAccount,
  type CertificatesDocument,
  certificateList,
  certificateRequested,
  certificateRevoked,
  REVOCATION_REASONS,
  type RevocationReason,
} from './certificate-documents.ts'
import type { Levers } from './ordering/levers.ts'

interface Source {
  list(): CertificatesDocument
  /** Undefined while no port of the node has `tls.acme`. */
  levers(): Levers | undefined
}

const NO_ACME = new ApiError(409, 'no port of this node has tls.acme')

const params = {
  name: text('The host name or wildcard, as the list has it.', { maxLength: 253 }),
}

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
  response: certificateRequested,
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
  response: certificateRevoked,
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
  response: acmeAccount,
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
