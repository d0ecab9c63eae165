import type { JSX } from 'preact'
import type { JoinKeysDocument } from '#server/features/agents/enrollment/join-key-operations.ts'
import { parseSearch, toSearchText } from '#std/search-text.ts'
import { useApp, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { Labels, formatLabels } from '../parts/labels.tsx'
import { MoreRows, useRowLimit } from '../parts/long-list.tsx'
import { formatCount } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { EmptyState, ErrorNotice, StatusIndicator } from '../parts/state.tsx'
import { Age, TimeUntil } from '../parts/time.tsx'
import { buildHref } from '../router.ts'
import { formatEndpoint } from './access-parts.tsx'
import { AddAgent } from './add-agent.tsx'

type JoinKey = JoinKeysDocument['join_keys'][number]

/**
 * Lists the join keys that agents enroll with, newest first. The key secrets are not stored, so
 * they cannot be shown.
 */
export function JoinKeysPage(): JSX.Element {
  const { router } = useApp()
  const searchQuery = router.route.value.query.get('q') ?? ''
  const { value, failure } = useDocument<JoinKeysDocument>('/join-keys', 5_000)
  const keys = value && searchKeys(value.join_keys, searchQuery)
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={buildHref(['agents'])}>
            Agents
          </a>{' '}
          / Join keys
        </h1>
        <SearchField
          label="Search by name, label or id"
          value={searchQuery}
          onSearch={(text) => router.setQuery({ q: text, rows: undefined })}
        />
        <span class="actions">
          <AddAgent />
        </span>
      </header>
      <ErrorNotice failure={failure} />
      {keys?.length === 0 && (
        <EmptyState title={searchQuery === '' ? 'No join keys.' : 'No matching join keys.'}>
          <p>A key is listed until it is deleted, or for a week after it has expired.</p>
        </EmptyState>
      )}
      {keys !== undefined && keys.length > 0 && <KeyTable keys={keys} />}
    </>
  )
}

function searchKeys(keys: readonly JoinKey[], query: string): JoinKey[] {
  const find = (terms: readonly string[]): JoinKey[] =>
    keys.filter(({ id, names, tenant_id: tenant, labels }) => {
      const text = toSearchText([id, names, tenant, ...formatLabels(labels)])
      return terms.every((term) => text.includes(term))
    })
  return find(parseSearch(query, (label) => find([toSearchText([label])]).length > 0))
}

function KeyTable({ keys }: { keys: readonly JoinKey[] }) {
  const { api } = useApp()
  const rows = keys.slice(0, useRowLimit())
  const remove = async ({ id }: JoinKey): Promise<string> => {
    await api.call('DELETE', `/join-keys/${encodeURIComponent(id)}`)
    return ''
  }
  const actionsColumn: Column<JoinKey> = {
    title: '',
    cell: (key) => (
      <span class="actions">
        <Action
          label="Delete"
          question={`Delete the join key for ${formatEndpoint(key.names, key.tenant_id)}?`}
          run={async () => remove(key)}
        >
          <p>
            Machines will no longer be able to enroll with the key <code>{key.id}</code>. Enrolled
            agents are not affected, and those that are waiting can still be approved.
          </p>
        </Action>
      </span>
    ),
  }
  const hasTenants = rows.some(({ tenant_id: tenant }) => tenant !== '')
  const columns = [NAMES_COLUMN, ...(hasTenants ? [TENANT_COLUMN] : []), ...COLUMNS, actionsColumn]
  return (
    <div class="agents">
      <DataTable caption="Join keys" columns={columns} rows={rows} getRowKey={({ id }) => id} />
      <MoreRows count={rows.length} total={keys.length} />
    </div>
  )
}

const NAMES_COLUMN: Column<JoinKey> = {
  title: 'Names',
  cell: ({ names, labels }) => (
    <>
      <span class="name">{names}</span>
      <Labels labels={formatLabels(labels)} page="join-keys" />
    </>
  ),
}

const TENANT_COLUMN: Column<JoinKey> = { title: 'Tenant', cell: (key) => key.tenant_id }

const REENROLL_LABELS = {
  never: '',
  approve: 're-imaged: after approval',
  allow: 're-imaged: immediately',
} as const satisfies Record<JoinKey['reenroll'], string>

const COLUMNS: readonly Column<JoinKey>[] = [
  { title: 'State', cell: (key) => <KeyState joinKey={key} /> },
  {
    title: 'Used',
    cell: ({ used, uses: maxUses }) => `${formatCount(used)} of ${formatCount(maxUses)}`,
  },
  {
    title: 'Endpoints',
    cell: ({ listen, shared: sharedEndpoints }) => (
      <>
        {listen.join(', ')}
        {sharedEndpoints.length > 0 && (
          <span class="detail">shared: {sharedEndpoints.join(', ')}</span>
        )}
      </>
    ),
  },
  {
    title: 'Enrolls',
    cell: ({ approve, reenroll }) => (
      <>
        {approve ? 'After approval' : 'Immediately'}
        <span class="detail">{REENROLL_LABELS[reenroll]}</span>
      </>
    ),
  },
  {
    title: 'Id',
    cell: ({ id, created_at: createdAt }) => (
      <>
        <code>{id}</code>
        <span class="detail">
          created <Age since={createdAt} /> ago
        </span>
      </>
    ),
  },
]

function KeyState({
  joinKey: { used, uses: maxUses, expires_at: expiresAt },
}: {
  joinKey: JoinKey
}): JSX.Element {
  if (Date.parse(expiresAt) <= useApp().nowMs.value) {
    return (
      <>
        <StatusIndicator tone="idle">Expired</StatusIndicator>
        <span class="detail">
          <Age since={expiresAt} /> ago
        </span>
      </>
    )
  }
  return (
    <>
      {used < maxUses ? (
        <StatusIndicator tone="good">Valid</StatusIndicator>
      ) : (
        <StatusIndicator tone="idle">Used up</StatusIndicator>
      )}
      <span class="detail">
        expires <TimeUntil time={expiresAt} />
      </span>
    </>
  )
}
