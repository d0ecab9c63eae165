import type { JSX } from 'preact'
import type { JoinKeysDocument } from '../../src/server/features/agents/enrollment/join-key-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { Labels, labelTexts } from '../parts/labels.tsx'
import { MoreRows, useRowLimit } from '../parts/long-list.tsx'
import { countText } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { Empty, Failure, State } from '../parts/state.tsx'
import { Age, Until } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { AddAgent } from './add-agent.tsx'

type JoinKey = JoinKeysDocument['join_keys'][number]

/** Lists the join keys that agents enroll with, newest first. Their secrets are not stored. */
export function JoinKeysPage(): JSX.Element {
  const { router } = useApp()
  const q = router.route.value.query.get('q') ?? ''
  const { value, failure, refresh } = useDocument<JoinKeysDocument>('/join-keys', 5_000)
  const words = q.toLowerCase().split(/\s+/)
  const keys = value?.join_keys.filter(({ id, names, tenant_id: tenant, labels }) => {
    const text = [id, names, tenant, ...labelTexts(labels)].join('\n').toLowerCase()
    return words.every((word) => text.includes(word))
  })
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={hrefOf(['agents'])}>
            Agents
          </a>{' '}
          / Join keys
        </h1>
        <SearchField
          label="Search by name, label or id"
          value={q}
          search={(text) => router.setQuery({ q: text, rows: undefined })}
        />
        <span class="actions">
          <AddAgent made={refresh} />
        </span>
      </header>
      <Failure failure={failure} />
      {keys?.length === 0 && (
        <Empty title={q === '' ? 'No join keys.' : 'No matching join keys.'}>
          <p>A key is listed until it is deleted, or for a week after it has expired.</p>
        </Empty>
      )}
      {keys !== undefined && keys.length > 0 && <KeyTable keys={keys} changed={refresh} />}
    </>
  )
}

function KeyTable({ keys, changed }: { keys: readonly JoinKey[]; changed: () => void }) {
  const { api } = useApp()
  const rows = keys.slice(0, useRowLimit())
  const remove = async ({ id }: JoinKey): Promise<string> => {
    await api.call('DELETE', `/join-keys/${encodeURIComponent(id)}`)
    changed()
    return ''
  }
  const actions: Column<JoinKey> = {
    title: '',
    cell: (key) => (
      <span class="actions">
        <Action
          label="Delete"
          question="Machines will no longer be able to enroll with this key. Enrolled agents are not affected."
          run={async () => remove(key)}
        />
      </span>
    ),
  }
  const hasTenants = rows.some(({ tenant_id: tenant }) => tenant !== '')
  const columns = [NAMES, ...(hasTenants ? [TENANT] : []), ...COLUMNS, actions]
  return (
    <div class="agents">
      <DataTable caption="Join keys" columns={columns} rows={rows} keyOf={({ id }) => id} />
      <MoreRows count={rows.length} total={keys.length} />
    </div>
  )
}

const NAMES: Column<JoinKey> = {
  title: 'Names',
  cell: ({ names, labels }) => (
    <>
      <span class="name">{names}</span>
      <Labels labels={labelTexts(labels)} page="join-keys" />
    </>
  ),
}

const TENANT: Column<JoinKey> = { title: 'Tenant', cell: (key) => key.tenant_id }

const REIMAGED = {
  never: '',
  approve: 're-imaged: after approval',
  allow: 're-imaged: immediately',
} as const satisfies Record<JoinKey['reenroll'], string>

const COLUMNS: readonly Column<JoinKey>[] = [
  { title: 'State', cell: (key) => <KeyState joinKey={key} /> },
  { title: 'Used', cell: ({ used, uses }) => `${countText(used)} of ${countText(uses)}` },
  {
    title: 'Endpoints',
    // oxlint-disable-next-line typescript/no-useless-default-assignment -- absent in 0.3.0
    cell: ({ listen, shared = [] }) => (
      <>
        {listen.join(', ')}
        {shared.length > 0 && <span class="detail">shared: {shared.join(', ')}</span>}
      </>
    ),
  },
  {
    title: 'Enrolls',
    cell: ({ approve, reenroll }) => (
      <>
        {approve ? 'After approval' : 'Immediately'}
        <span class="detail">{REIMAGED[reenroll]}</span>
      </>
    ),
  },
  {
    title: 'Id',
    cell: ({ id, created_at: made }) => (
      <>
        <code>{id}</code>
        <span class="detail">
          created <Age of={made} /> ago
        </span>
      </>
    ),
  },
]

function KeyState({ joinKey: { used, uses, expires_at: end } }: { joinKey: JoinKey }): JSX.Element {
  if (Date.parse(end) <= useApp().nowMs.value) {
    return (
      <>
        <State tone="idle">Expired</State>
        <span class="detail">
          <Age of={end} /> ago
        </span>
      </>
    )
  }
  return (
    <>
      {used < uses ? <State tone="good">Valid</State> : <State tone="idle">Used up</State>}
      <span class="detail">
        expires <Until time={end} />
      </span>
    </>
  )
}
