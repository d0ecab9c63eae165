import type { JSX } from 'preact'
import { lowercaseEmail } from '#io/jwt/claims.ts'
import type {
  TunnelDocument,
  TunnelsDocument,
} from '#server/features/presence/tunnel-operations.ts'
import { compareNaturally } from '#std/natural-order.ts'
import type { ApiClient } from '../api/api-client.ts'
import { formatNames } from '../parts/format-names.ts'
import { pluralize } from '../parts/quantities.ts'
import { FormButton } from './form-button.tsx'
import type { FormRequest } from './form-operation.ts'
import type { FormSpec, Preview } from './form-spec.ts'

/** The body of a revocation. Without a tenant, it covers all tenants. */
interface Revocation {
  readonly jti?: string
  readonly sub?: string
  readonly tenant?: string
}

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
    tenant: {
      label: 'Tenant',
      hint: 'A name, or * for every tenant. A token without a tenant can only be revoked with *.',
      // An empty field means "no tenant" in other forms, but the API would cover every tenant.
      isRequired: true,
    },
  },
  prepare: (values) => {
    if ((values['jti'] === undefined) === (values['sub'] === undefined))
      throw new Error('enter either a token ID or a subject')
    return values['tenant'] === '*' ? { ...values, tenant: undefined } : values
  },
  preview: previewRevocation,
  previewLabel: 'Preview',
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

async function previewRevocation(api: ApiClient, { body }: FormRequest): Promise<Preview> {
  const { jti, sub, tenant } = body as Revocation
  const { tunnels, isComplete } = await findTunnels(api, body)
  const claim = jti === undefined ? `the subject "${sub}"` : `the token ID "${jti}"`
  const lines = [...new Set(tunnels.map(({ tenant_id: id }) => id))]
    .toSorted(compareNaturally)
    .map((id) => {
      const endpoints = tunnels.flatMap((one) => (one.tenant_id === id ? one.endpoint_id : []))
      const count = pluralize(endpoints.length, 'tunnel')
      const owner = id === '' ? 'No tenant' : `Tenant ${id}`
      return `${owner}: ${count} of ${formatNames([...new Set(endpoints)])}`
    })
  const notices = [
    lines.length === 0
      ? `No tunnel was found with ${claim}.`
      : [`These tunnels have ${claim}, and will be closed:`, ...lines].join('\n'),
  ]
  // The API reports only the subject of a tunnel's token.
  if (sub !== undefined)
    notices.push('Tokens with this name, email address or account are revoked too, but not listed.')
  const warnings = isComplete
    ? []
    : ['Some nodes did not respond, so their tunnels are not listed.']
  if (tenant === undefined)
    warnings.push(`This revokes ${claim} in every tenant, and in tokens without a tenant.`)
  return { notices, warnings }
}

async function findTunnels(
  api: ApiClient,
  { jti, sub, tenant }: Revocation,
): Promise<{ tunnels: TunnelDocument[]; isComplete: boolean }> {
  const query = new URLSearchParams({
    q: jti ?? sub ?? '',
    limit: '1000',
    ...(tenant && { tenant }),
  })
  const isMatch = ({ token_id: id, token_subject: subject = '' }: TunnelDocument): boolean =>
    sub === undefined ? id === jti : normalizeSubject(subject) === normalizeSubject(sub)
  const tunnels: TunnelDocument[] = []
  let isComplete = true
  for (;;) {
    const page = await api.call<TunnelsDocument>('GET', `/tunnels?${query}`)
    tunnels.push(...page.tunnels.filter(isMatch))
    isComplete &&= page.missing_nodes.length === 0
    if (page.next === undefined) return { tunnels, isComplete }
    query.set('cursor', page.next)
  }
}

/** A revocation matches an email address in any case. */
function normalizeSubject(subject: string): string {
  return subject.includes('@') ? lowercaseEmail(subject) : subject
}
