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
  /** Is called after the cluster has done something. */
  readonly changed: () => void
}

/** The buttons of one name. */
export function CertificateActions({
  of: { name, state, expires, revoked, next_attempt: next },
  changed,
}: ChangeProps & { readonly of: CertificateDocument }): JSX.Element {
  const { api, nowMs } = useApp()
  const call = async (verb: string): Promise<string> => {
    const path = `/certificates/${encodeURIComponent(name)}/${verb}`
    const result = await api.call<RequestedDocument | RevokedDocument>('POST', path)
    changed()
    const done = 'next' in result ? 'Revoked.' : 'An order is on its way.'
    return [done, ...(result.warnings ?? []).map(sentence)].join(' ')
  }
  const isCurrent = expires !== undefined && Date.parse(expires) > nowMs.value
  const isWanted = next !== undefined || state === 'deferred'
  return (
    <span class="actions">
      {isWanted && (
        <Action
          label={expires === undefined ? 'Order now' : 'Renew'}
          question={state === 'valid' ? 'It gets a new certificate with a new key.' : undefined}
          run={async () => call('renew')}
        />
      )}
      {isCurrent && revoked === undefined && (
        <Action
          label="Revoke"
          question="Clients may refuse it until the next one has arrived. This cannot be undone."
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
    return 'The cluster has a new account.'
  }
  return (
    <Action
      label="New account"
      question="The certificates stay in use. A CAA record with accounturi needs the new URL."
      run={replace}
    />
  )
}
