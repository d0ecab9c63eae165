import type { JSX } from 'preact'
import type {
  AccountDocument,
  CertificateDocument,
  RequestedDocument,
  RevokedDocument,
} from '../../src/server/features/acme/certificate-documents.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { sentence } from '../parts/state.tsx'

interface ChangeProps {
  /** Called after an action succeeds. */
  readonly changed: () => void
}

/** The renew and revoke buttons for one certificate. */
export function CertificateActions({
  of: { name, state, expires, revoked, next_attempt: next },
  changed,
}: ChangeProps & { readonly of: CertificateDocument }): JSX.Element {
  const { api, nowMs } = useApp()
  const call = async (verb: string): Promise<string> => {
    const path = `/certificates/${encodeURIComponent(name)}/${verb}`
    const result = await api.call<RequestedDocument | RevokedDocument>('POST', path)
    changed()
    const done = 'next' in result ? 'Revoked.' : 'A certificate is being ordered.'
    return [done, ...(result.warnings ?? []).map(sentence)].join(' ')
  }
  const isCurrent = expires !== undefined && Date.parse(expires) > nowMs.value
  const isWanted = next !== undefined || state === 'deferred'
  return (
    <span class="actions">
      {isWanted && (
        <Action
          label={expires === undefined ? 'Order now' : 'Renew'}
          question={state === 'valid' ? 'A new certificate will be issued with a new key.' : undefined}
          run={async () => call('renew')}
        />
      )}
      {isCurrent && revoked === undefined && (
        <Action
          label="Revoke"
          question="Clients may reject the certificate until its replacement is issued. This cannot be undone."
          run={async () => call('revoke')}
        />
      )}
    </span>
  )
}

export function NewAccount({ changed }: ChangeProps): JSX.Element {
  const { api } = useApp()
  const replace = async (): Promise<string> => {
    await api.call<AccountDocument>('POST', '/acme/account')
    changed()
    return 'A new ACME account was created.'
  }
  return (
    <Action
      label="New account"
      question="Existing certificates stay in use. CAA records with accounturi must be updated to the new URL."
      run={replace}
    />
  )
}
