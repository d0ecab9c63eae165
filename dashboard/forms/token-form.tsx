import type { JSX } from 'preact'
import type { TunnelDocument } from '#server/features/presence/tunnel-operations.ts'
import { pluralize } from '../parts/quantities.ts'
import { FormButton } from './form-button.tsx'
import type { FormSpec } from './form-spec.ts'

const REVOKE_FORM: FormSpec = {
  title: 'Revoke a token',
  submitLabel: 'Revoke',
  note:
    'All nodes will reject the tokens, and close their connections. An enrolled agent gets new ' +
    'tokens automatically, so remove it on the Agents page instead.',
  operation: 'revokeTokens',
  command: 'token revoke',
  // Revoking a signing key is a command of its own.
  fixed: { key: undefined },
  fields: {
    jti: { label: 'Token ID', hint: 'The jti claim. Revokes that one token.' },
    sub: { label: 'Subject', hint: 'The sub claim. Revokes all tokens issued to it so far.' },
    tenant: { label: 'Tenant', hint: 'Leave empty to revoke matching tokens of all tenants.' },
  },
  prepare: (values) => {
    if ((values['jti'] === undefined) === (values['sub'] === undefined))
      throw new Error('enter either a token ID or a subject')
    return values
  },
  renderResult: (response) => {
    const { id, tunnels } = response as { id: string; tunnels: number }
    return (
      <p>
        Tokens that match <code>{id}</code> are revoked. This closed {pluralize(tunnels, 'tunnel')}.
      </p>
    )
  },
}

export function RevokeToken(): JSX.Element {
  return <FormButton label="Revoke a token" getSpec={() => REVOKE_FORM} />
}

/** Renders nothing for a token that has neither an ID nor a subject. */
export function RevokeTunnelToken({ tunnel }: { tunnel: TunnelDocument }): JSX.Element | null {
  const { token_id: jti, token_subject: sub, tenant_id: tenant } = tunnel
  if ((jti ?? sub) === undefined) return null
  const initial = jti === undefined ? { sub, tenant } : { jti, tenant }
  return <FormButton label="Revoke token" getSpec={() => ({ ...REVOKE_FORM, initial })} />
}
