import { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import { object, optional, text, stringEnum } from '../../admin/api/schema.ts'
import {
  acmeAccountSchema,
  type CertificatesDocument,
  certificateListSchema,
  orderRequestedSchema,
  revokedSchema,
  REVOCATION_REASONS,
  type RevocationReason,
} from './certificate-documents.ts'
import type { CertificateAdmin } from './ordering/certificate-admin.ts'

interface CertificateContext {
  list(): CertificatesDocument
  /** Returns the certificate admin actions, or undefined if no port on this node has `tls.acme`. */
  getAdminActions(): CertificateAdmin | undefined
}

const ACME_DISABLED_ERROR = new ApiError(
  'not-configured',
  'automatic certificates are disabled on this node; enable tls.acme on one of its ports',
)

const params = {
  name: text('The host name or wildcard, as shown in the certificate list.', { maxLength: 253 }),
}

const listCertificates = operation({
  id: 'listCertificates',
  method: 'GET',
  path: '/certificates',
  scope: 'read',
  resource: 'certificate',
  summary: 'Lists the automatic certificates and the state of their orders.',
  response: certificateListSchema,
  respond: (context: CertificateContext) => context.list(),
})

const renewCertificate = operation({
  id: 'renewCertificate',
  method: 'POST',
  path: '/certificates/{name}/renew',
  scope: 'write',
  resource: 'certificate',
  summary: 'Orders a certificate now, with a new key.',
  description:
    'Skips any backoff after a failure, and may exceed `acme.weekly_budget`. `warnings` ' +
    'lists the CA rate limits that the order may hit.',
  params,
  response: orderRequestedSchema,
  respond: async (context: CertificateContext, { params: { name } }) =>
    context.getAdminActions()?.renew(normalizeName(name)) ?? ACME_DISABLED_ERROR,
})

const revokeCertificate = operation({
  id: 'revokeCertificate',
  method: 'POST',
  path: '/certificates/{name}/revoke',
  scope: 'write',
  resource: 'certificate',
  summary: 'Revokes a certificate at the CA and replaces it.',
  description: 'The revoked certificate is still served until its replacement has been issued.',
  params,
  body: object('CertificateRevocation', 'Why the certificate is revoked.', {
    reason: optional(
      stringEnum(
        'The revocation reason, which the CA publishes. Defaults to `unspecified`.',
        Object.keys(REVOCATION_REASONS) as RevocationReason[],
      ),
    ),
  }),
  auditFields: ({ reason = 'unspecified' }) => ({ 'revocation-reason': reason }),
  response: revokedSchema,
  respond: async (context: CertificateContext, { params: { name }, body }) =>
    context.getAdminActions()?.revoke(normalizeName(name), body.reason ?? 'unspecified') ??
    ACME_DISABLED_ERROR,
})

const replaceAcmeAccount = operation({
  id: 'replaceAcmeAccount',
  method: 'POST',
  path: '/acme/account',
  scope: 'write',
  resource: 'certificate',
  summary: 'Registers a new ACME account to replace the current one.',
  description:
    'Existing certificates stay in use. Failed certificate orders are retried immediately.',
  response: acmeAccountSchema,
  respond: async (context: CertificateContext) =>
    context.getAdminActions()?.replaceAccount() ?? ACME_DISABLED_ERROR,
})

function normalizeName(name: string): string {
  return name.toLowerCase().replace(/\.$/, '')
}

export const OPERATIONS = [
  listCertificates,
  renewCertificate,
  revokeCertificate,
  replaceAcmeAccount,
]
