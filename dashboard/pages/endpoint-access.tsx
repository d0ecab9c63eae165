import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type { RuleDocument } from '#server/features/access/rule-documents.ts'
import type { ExplanationDocument } from '#server/features/access/rule-operations.ts'
import type { EndpointAccessDocument } from '#server/features/access/overview-documents.ts'
import type { AddressesDocument } from '#server/features/nodes/addresses.ts'
import { type DocumentState, useDocument } from '../app.ts'
import { Command } from '../parts/command.tsx'
import { AddRule, RuleActions } from '../forms/rule-form.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { capitalize, ErrorNotice } from '../parts/state.tsx'
import { buildHref } from '../router.ts'
import { AccessBadge, Openings } from './access-parts.tsx'
import { ClientCommands, type CommandEndpoint } from '#cli/api/client-commands.ts'
import { useEndpointUrls } from './endpoint-url.tsx'

interface AccessProps {
  readonly endpoint: Required<CommandEndpoint>
}

function useAccess({
  id,
  tenantId,
}: AccessProps['endpoint']): DocumentState<EndpointAccessDocument> {
  const query = new URLSearchParams({ tenant: tenantId })
  return useDocument(`/endpoints/${encodeURIComponent(id)}/access?${query}`, 3_000)
}

/** Says who can reach an endpoint, by any protocol. Renders the contents of a card. */
export function AccessSummary({ endpoint }: AccessProps): JSX.Element {
  const { value, failure } = useAccess(endpoint)
  return (
    <>
      <h2>Who can reach it</h2>
      <ErrorNotice failure={failure} />
      {value && (
        <p>
          <AccessBadge access={value.access} />
        </p>
      )}
      {value &&
        (value.access.level === 'blocked' ? (
          <p>Nobody, until the block ends.</p>
        ) : (
          <div>
            <Openings entry={value} />
            <ul class="openings">
              {value.restrictions.map((text) => (
                <li key={text}>{capitalize(text)}</li>
              ))}
            </ul>
          </div>
        ))}
      <a href={buildHref(['access'], { q: endpoint.id })}>Rules and ports</a>
    </>
  )
}

/** Shows the access to a service's network, whose callers bypass the service's own rules. */
export function NetworkAccess({ endpoint }: AccessProps): JSX.Element {
  return (
    <p>
      Callers of the network {endpoint.id} can also reach the target:{' '}
      <AccessBadge access={useAccess(endpoint).value?.access} />
    </p>
  )
}

/** The access methods, easiest to use with curl first, and what the user must know about each. */
const METHOD_HINTS = [
  ['public', ''],
  ['basic', 'Replace USERNAME. curl prompts for the password.'],
  ['token', 'Set TOKEN to a token that may connect to this endpoint.'],
  ['oauth', 'Set ACCESS_TOKEN to an access token from your identity provider.'],
  ['forward', 'Add the credentials that the forward auth server expects.'],
  ['login', 'This endpoint requires a login. Open its URL in a browser.'],
] as const

/** Shows how to call an endpoint with the credential it accepts. Renders the contents of a card. */
export function SendRequest({ endpoint }: AccessProps): JSX.Element {
  const url = useEndpointUrls(endpoint)?.find((candidate) => !candidate.includes('*'))
  // Ask about the URL itself: its path prefix may have its own rule.
  const query = new URLSearchParams(
    url ? { url } : { url: '/', endpoint: endpoint.id, tenant: endpoint.tenantId },
  )
  const explanation = useDocument<ExplanationDocument>(`/access/explain?${query}`, 5_000).value
  const addresses = useDocument<AddressesDocument>('/addresses', 60_000).value
  const { value } = useAccess(endpoint)
  const heading = <h2>Send a request</h2>
  if (!explanation || !addresses || !value) return heading
  const isPassthrough = value.openings.some(({ kind }) => kind === 'tls')
  const rule = explanation.rules.find(({ number }) => explanation.applied.includes(number))
  const allowed = rule?.allow ?? [
    addresses.proxy.needs_token && !isPassthrough ? 'token' : 'public',
  ]
  const [method, hint = 'An access rule denies all requests to its base URL.'] =
    METHOD_HINTS.find(([name]) => allowed.includes(name)) ?? []
  const needsCertificate = value.access.client_certificate && !isPassthrough
  const commands = new ClientCommands(addresses, location.hostname)
  return (
    <>
      {heading}
      {method !== undefined && method !== 'login' && (
        <Command text={commands.curlCommand(endpoint, { url, method, needsCertificate })} />
      )}
      {hint !== '' && <p class="label">{hint}</p>}
    </>
  )
}

/** Lists an endpoint's access rules and explains which of them apply to a given path. */
export function EndpointAccess({ endpoint }: AccessProps): JSX.Element {
  const input = useSignal('/')
  const url = /^(\/|https?:\/\/)/i.test(input.value) ? input.value : `/${input.value}`
  // On the endpoint's own hosts, the node must route the URL, because that may strip a path prefix.
  const isOwnUrl = useEndpointUrls(endpoint)?.some((own) =>
    `${url}/`.startsWith(own.replace(/\/?$/, '/')),
  )
  const query = new URLSearchParams(
    isOwnUrl ? { url } : { url, endpoint: endpoint.id, tenant: endpoint.tenantId },
  )
  const { value, failure } = useDocument<ExplanationDocument>(`/access/explain?${query}`, 5_000)
  const { rules = [], applied: appliedRules = [] } = value ?? {}
  const columns: readonly Column<RuleDocument>[] = [
    { title: 'Rule', cell: ({ number, name }) => `${number} (${name ?? 'configuration'})` },
    { title: 'Endpoints', cell: (rule) => rule.endpoint },
    { title: 'Path', cell: (rule) => rule.path ?? 'all' },
    { title: 'Allows', cell: ({ admits }) => admits },
    {
      title: 'Decides the tested path',
      cell: ({ number }) => (appliedRules.includes(number) ? <b>yes</b> : 'no'),
    },
    { title: '', cell: (rule) => <RuleActions rule={rule} /> },
  ]
  return (
    <section>
      <header class="section-title">
        <h2>Access rules</h2>
        <AddRule initial={{ endpoint: endpoint.id, tenant: endpoint.tenantId }} />
      </header>
      <p class="question">
        <label for="tested-path">Test a path</label>
        <input
          id="tested-path"
          defaultValue="/"
          onChange={({ currentTarget }) => (input.value = currentTarget.value.trim())}
        />
        {value !== undefined && (
          <span>
            <code>{value.path}</code>
            {value.endpoint_id !== endpoint.id && ` of ${value.endpoint_id}`} allows{' '}
            <b>{value.admits}</b>: {value.why}.
          </span>
        )}
      </p>
      <ErrorNotice failure={failure} />
      {rules.length > 0 && (
        <DataTable
          caption="Rules"
          columns={columns}
          rows={rules}
          getRowKey={(rule) => String(rule.number)}
        />
      )}
    </section>
  )
}
