import type { JSX } from 'preact'
import type {
  AccountDocument,
  CertificateDocument,
  CertificatesDocument,
  OrderRequestedDocument,
  RevokedDocument,
} from '#server/features/acme/certificate-documents.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { toSentence } from '../parts/state.tsx'

/** The renew and revoke buttons for one certificate. */
export function CertificateActions({
  certificate: { name, state, issued, expires, revoked, next_attempt: nextAttempt },
}: {
  readonly certificate: CertificateDocument
}): JSX.Element {
  const { api, nowMs } = useApp()
  const runAction = async (verb: string): Promise<string> => {
    await assertUnchanged<CertificatesDocument>(
      api,
      '/certificates',
      issued,
      ({ certificates }) => certificates.find((current) => current.name === name)?.issued,
    )
    const path = `/certificates/${encodeURIComponent(name)}/${verb}`
    const result = await api.call<OrderRequestedDocument | RevokedDocument>('POST', path)
    const outcome = 'next' in result ? 'Revoked.' : 'A certificate is being ordered.'
    return [outcome, ...(result.warnings ?? []).map(toSentence)].join(' ')
  }
  const isUnexpired = expires !== undefined && Date.parse(expires) > nowMs.value
  const canOrder = nextAttempt !== undefined || state === 'deferred'
  return (
    <span class="actions">
      {canOrder && (
        <Action
          label={expires === undefined ? 'Order now' : 'Renew'}
          question={state === 'valid' ? `Renew the certificate of ${name}?` : undefined}
          run={async () => runAction('renew')}
        >
          <p>A new certificate will be issued with a new key.</p>
        </Action>
      )}
      {isUnexpired && revoked === undefined && (
        <Action
          label="Revoke"
          question={`Revoke the certificate of ${name}?`}
          run={async () => runAction('revoke')}
        >
          <p>
            Clients may reject the certificate until its replacement is issued. This cannot be
            undone.
          </p>
        </Action>
      )}
    </span>
  )
}

export function NewAccountButton(): JSX.Element {
  const { api } = useApp()
  const replaceAccount = async (): Promise<string> => {
    await api.call<AccountDocument>('POST', '/acme/account')
    return 'A new ACME account was created.'
  }
  return (
    <Action label="New account" question="Replace the ACME account?" run={replaceAccount}>
      <p>
        Existing certificates stay in use. CAA records that set accounturi must be updated to the
        new account URL.
      </p>
    </Action>
  )
}
