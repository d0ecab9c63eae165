import type { JSX } from 'preact'
import type { PublicEntryDocument } from '#server/features/access/overview-documents.ts'
import { formatCount } from '../parts/quantities.ts'
import { capitalize } from '../parts/state.tsx'
import { buildHref } from '../router.ts'

const LEVEL_NAMES = {
  public: 'Public',
  'partly-public': 'Partly public',
  allowlist: 'IP allowlist',
  nobody: 'Nobody',
  blocked: 'Blocked',
}

const METHOD_NAMES: Readonly<Record<string, string>> = {
  basic: 'password',
  oauth: 'OAuth',
  forward: 'forward auth',
}

/** Names an endpoint's widest access. Renders nothing while it is unknown. */
export function AccessBadge({
  access,
}: {
  access: PublicEntryDocument['access']
}): JSX.Element | null {
  if (access === undefined) return null
  const { level, methods } = access
  const credentials = methods.map((method) => METHOD_NAMES[method] ?? method).join(', ')
  return (
    <span class={level.endsWith('public') ? 'tag warning' : 'tag'}>
      {level === 'credentials'
        ? capitalize(credentials || 'client certificate')
        : LEVEL_NAMES[level]}
    </span>
  )
}

/** Lists the ways to reach an endpoint without credentials. */
export function Openings({
  entry,
}: {
  entry: Pick<PublicEntryDocument, 'openings' | 'openings_total'>
}): JSX.Element {
  const omitted = entry.openings_total - entry.openings.length
  return (
    <ul class="openings">
      {entry.openings.map(({ text, why }) => (
        <li key={text}>
          {capitalize(text)} <span class="label">({why})</span>
        </li>
      ))}
      {omitted > 0 && <li>and {formatCount(omitted)} more</li>}
    </ul>
  )
}

export function EndpointLink({
  endpoint,
}: {
  endpoint: Pick<PublicEntryDocument, 'endpoint_id' | 'tenant_id'>
}): JSX.Element {
  const { endpoint_id: id, tenant_id: tenant } = endpoint
  return <a href={buildHref(['endpoints', id], { tenant })}>{formatEndpoint(id, tenant)}</a>
}

export function formatEndpoint(id: string, tenant = ''): string {
  return tenant === '' ? id : `${id} of ${tenant === '*' ? 'any tenant' : tenant}`
}
