import type { JSX } from 'preact'
import type {
  AccessOverviewDocument,
  PublicEntryDocument,
} from '#server/features/access/overview-documents.ts'
import { useApp, useCanWrite } from '../app.ts'
import { OpenPort } from '../forms/port-form.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { MoreRows, useLongList, useRowLimit } from '../parts/long-list.tsx'
import { formatCount } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { ErrorNotice } from '../parts/state.tsx'
import { AccessBadge, EndpointLink, formatEndpoint, Openings } from './access-parts.tsx'
import { AccessRules } from './access-rules.tsx'
import { PortTable, usePorts } from './endpoint-ports.tsx'

const PUBLIC_COLUMNS: readonly Column<PublicEntryDocument>[] = [
  {
    title: 'Endpoint',
    cell: (entry) =>
      entry.pattern ? (
        <span>
          <code>{formatEndpoint(entry.endpoint_id, entry.tenant_id)}</code>
          <span class="detail">Also future endpoints, unless an earlier rule applies</span>
        </span>
      ) : (
        <div>
          <div>
            <EndpointLink endpoint={entry} />
          </div>
          {entry.network && (
            <span class="detail">Network: exposes every target that it allows</span>
          )}
          {!entry.online && <span class="detail">Offline</span>}
        </div>
      ),
  },
  {
    title: 'Access',
    cell: ({ access }) => (
      <span>
        {access ? <AccessBadge access={access} /> : <span class="tag">Pattern</span>}
        {access?.level === 'blocked' && <span class="detail">Reopens when the block ends</span>}
      </span>
    ),
  },
  { title: 'Open to', cell: (entry) => <Openings entry={entry} /> },
]

/** The access page: what is public, the rules in evaluation order, and all TCP ports. */
export function AccessPage(): JSX.Element {
  const { router, signIn } = useApp()
  const canWrite = useCanWrite()
  const q = router.route.value.query.get('q') ?? ''
  const { value, failure } = useLongList<AccessOverviewDocument>('/access/overview', { q })
  return (
    <>
      <header class="title">
        <h1>Access</h1>
        <SearchField
          label="Search endpoints, rules and ports"
          value={q}
          onSearch={(text) => router.setQuery({ q: text })}
        />
      </header>
      {signIn.value?.takes_tokens === false && !signIn.value.login && value && !canWrite && (
        <p class="notice">
          To edit access here, start the node with <code>--admin.bind-addr localhost:8002</code>, or
          configure <code>admin.auth</code>.
        </p>
      )}
      <ErrorNotice failure={failure} />
      {value !== undefined && (
        <>
          <section class="access">
            <h2>Reachable without credentials ({formatCount(value.public_total)})</h2>
            {value.public_total === 0 ? (
              <p class="label">{q === '' ? 'Nothing.' : 'Nothing matches the search.'}</p>
            ) : (
              <div class="public-list">
                <DataTable
                  caption="Reachable without credentials"
                  columns={PUBLIC_COLUMNS}
                  rows={value.public}
                  getRowKey={(entry) =>
                    JSON.stringify([
                      entry.tenant_id,
                      entry.endpoint_id,
                      entry.pattern && entry.openings,
                    ])
                  }
                />
              </div>
            )}
            <MoreRows count={value.public.length} total={value.public_total} />
            <p class="label">
              Based on this node's configuration. The node cannot see checks that a service or agent
              makes, such as <code>piko http --password</code>.
            </p>
          </section>
          <AccessRules overview={value} />
          <AllPorts searchTerm={q.toLowerCase()} />
        </>
      )}
    </>
  )
}

function AllPorts({ searchTerm }: { searchTerm: string }): JSX.Element {
  const { value, failure } = usePorts()
  const ports = (value?.ports ?? []).filter((port) =>
    `${port.tenant_id}/${port.endpoint_id} ${port.port}`.toLowerCase().includes(searchTerm),
  )
  const rows = ports.slice(0, useRowLimit())
  return (
    <section class="access">
      <header class="section-title">
        <h2>TCP ports</h2>
        <OpenPort />
      </header>
      <ErrorNotice failure={failure} />
      {rows.length > 0 ? (
        <PortTable ports={rows} showsEndpoints />
      ) : (
        value && (
          <p class="label">
            {searchTerm === '' ? 'No TCP ports are open.' : 'Nothing matches the search.'}
          </p>
        )
      )}
      <MoreRows count={rows.length} total={ports.length} />
    </section>
  )
}
