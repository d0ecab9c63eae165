import type { JSX } from 'preact'
import type {
  RolloutDocument,
  RolloutListDocument,
} from '#server/features/releases/rollouts/rollout-documents.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { useApp, useCanWrite, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { formatCount } from '../parts/quantities.ts'
import { EmptyState, ErrorNotice, StatusIndicator, type Tone } from '../parts/state.tsx'
import { buildHref } from '../router.ts'
import { UpdateGroup } from './agent-parts.tsx'

type Attention = RolloutListDocument['attention'][number]

const HEALTHS = {
  active: ['good', 'Active'],
  paused: ['idle', 'Paused'],
  complete: ['good', 'Complete'],
  'not-served': ['bad', 'Build not served'],
  unsigned: ['bad', 'No valid signature'],
  unconfirmed: ['idle', 'Unconfirmed'],
  degraded: ['warning', 'Degraded'],
  'rolling-back': ['warning', 'Rolling back'],
  'rolled-back': ['idle', 'Rolled back'],
} as const satisfies Record<RolloutDocument['health'], readonly [Tone, string]>

const REASONS = {
  'cannot-return': 'Cannot return',
  silent: 'Silent since updating',
  'other-build': 'Runs another build',
  'check-failing': 'Update checks fail',
} as const satisfies Record<Attention['reason'], string>

/** Lists each group's rollout and its progress, and the devices that need attention. */
export function Rollouts(): JSX.Element {
  const { value, failure } = useDocument<RolloutListDocument>('/rollouts', 5_000)
  const { rollouts = [], attention = [] } = value ?? {}
  const actions: Column<RolloutDocument> = {
    title: 'Actions',
    isNumber: true,
    cell: (rollout) => <PauseButton rollout={rollout} />,
  }
  const columns = useCanWrite() ? [...COLUMNS, actions] : COLUMNS
  return (
    <>
      <section>
        <h2>Rollouts</h2>
        <ErrorNotice failure={failure} />
        {value?.rollouts.length === 0 && (
          <EmptyState title="No rollouts.">
            <p>
              Start one with <code>piko rollout set</code>.
            </p>
          </EmptyState>
        )}
        {rollouts.length > 0 && (
          <DataTable
            caption="Rollouts"
            columns={columns}
            rows={rollouts}
            getRowKey={({ group }) => group}
          />
        )}
      </section>
      {attention.length > 0 && (
        <section>
          <h2>Need attention</h2>
          <DataTable
            caption="Need attention"
            columns={ATTENTION_COLUMNS}
            rows={attention}
            getRowKey={buildDeviceHref}
          />
        </section>
      )}
    </>
  )
}

function RolloutHealth({
  health,
  summary,
}: Pick<RolloutDocument, 'health' | 'summary'>): JSX.Element {
  const [tone, label] = HEALTHS[health]
  return (
    <div class="update-failure">
      <StatusIndicator tone={tone}>{label}</StatusIndicator>
      <span class="detail">{summary}</span>
    </div>
  )
}

function PauseButton(props: { readonly rollout: RolloutDocument }): JSX.Element | null {
  const { api } = useApp()
  const { group, version, state, health } = props.rollout
  // A pause does not affect a rollback.
  if (health === 'rolling-back' || health === 'rolled-back') return null
  const isPaused = state === 'paused'
  const run = async (): Promise<string> => {
    if (isPaused) {
      await assertUnchanged<RolloutListDocument>(
        api,
        '/rollouts',
        version,
        ({ rollouts }) => rollouts.find((current) => current.group === group)?.version,
      )
    }
    const path = `/rollouts/${encodeURIComponent(group)}/${isPaused ? 'resume' : 'pause'}`
    await api.call('POST', path)
    return ''
  }
  return (
    <span class="actions">
      <Action
        label={isPaused ? 'Resume' : 'Pause'}
        question={isPaused ? `Resume the rollout of ${group}?` : undefined}
        run={run}
      >
        <p>Selected devices will update to {version}.</p>
      </Action>
    </span>
  )
}

function buildDeviceHref({ name, tenant_id: tenant, enrolled }: Attention): string {
  return buildHref(['agents', name], { tenant, enrolled: enrolled ? '' : 'false' })
}

const COLUMNS: readonly Column<RolloutDocument>[] = [
  { title: 'Group', cell: ({ group }) => <UpdateGroup group={group} /> },
  { title: 'State', cell: (rollout) => <RolloutHealth {...rollout} /> },
  { title: 'Version', cell: ({ version }) => version },
  { title: 'Target', isNumber: true, cell: ({ percent }) => `${percent}%` },
  {
    title: 'Updated',
    isNumber: true,
    cell: ({ devices }) => `${formatCount(devices.updated)} of ${formatCount(devices.total)}`,
  },
  { title: 'Pending', isNumber: true, cell: ({ devices }) => formatCount(devices.pending) },
  { title: 'Failed', isNumber: true, cell: ({ devices }) => formatCount(devices.failed) },
]

const ATTENTION_COLUMNS: readonly Column<Attention>[] = [
  {
    title: 'Agent',
    cell: (device) => (
      <>
        <a class="name" href={buildDeviceHref(device)}>
          {device.name}
        </a>
        {device.tenant_id !== '' && <span class="label"> of {device.tenant_id}</span>}
      </>
    ),
  },
  { title: 'Group', cell: ({ group }) => <UpdateGroup group={group} /> },
  {
    title: 'Reason',
    cell: ({ reason, message }) => (
      <div class="update-failure">
        {REASONS[reason]}
        <span class="detail">{message}</span>
      </div>
    ),
  },
]
