import type { JSX } from 'preact'
import type { RolloutDocument } from '#server/features/releases/rollouts/rollout-documents.ts'
import { useDocument } from '../app.ts'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { formatCount } from '../parts/quantities.ts'
import { EmptyState, ErrorNotice, StatusIndicator, type Tone } from '../parts/state.tsx'
import { UpdateGroup } from './agent-parts.tsx'

const STATES = {
  active: ['good', 'Active'],
  paused: ['idle', 'Paused'],
  complete: ['good', 'Complete'],
  'not-served': ['bad', 'Build not served'],
  unsigned: ['bad', 'No valid signature'],
} as const satisfies Record<RolloutDocument['state'], readonly [Tone, string]>

/** Lists each group's rollout and its progress. */
export function Rollouts(): JSX.Element {
  const { value, failure } = useDocument<{ rollouts: RolloutDocument[] }>('/rollouts', 5_000)
  return (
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
      {value !== undefined && value.rollouts.length > 0 && (
        <DataTable
          caption="Rollouts"
          columns={COLUMNS}
          rows={value.rollouts}
          getRowKey={({ group }) => group}
        />
      )}
    </section>
  )
}

function RolloutState({ state, devices }: RolloutDocument): JSX.Element {
  if (state === 'active' && devices.failed > 0)
    return <StatusIndicator tone="warning">Active, with failures</StatusIndicator>
  const [tone, label] = STATES[state]
  return <StatusIndicator tone={tone}>{label}</StatusIndicator>
}

const COLUMNS: readonly Column<RolloutDocument>[] = [
  { title: 'Group', cell: ({ group }) => <UpdateGroup group={group} /> },
  { title: 'State', cell: (rollout) => <RolloutState {...rollout} /> },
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
