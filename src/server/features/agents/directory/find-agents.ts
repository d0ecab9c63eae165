import { type Page, type SortKey, pageOf } from '../../../calls/page.ts'
import type { AgentSearch } from './agent-operations.ts'
import type { AgentRow, AgentTable, ListedState } from './agent-table.ts'

export interface FoundAgents extends Page<AgentRow> {
  readonly total: number
  readonly counts: Readonly<Record<ListedState, number>>
}

/** One page of the agents that match, from one pass over the table. */
export async function findAgents(agents: AgentTable, search: AgentSearch): Promise<FoundAgents> {
  const { q = '', tenant, state, sort, limit, cursor } = search
  const words = [...new Set(q.toLowerCase().match(/\S+/g))]
  const keyOf = (row: AgentRow): SortKey => [DIRECTIONS[sort] * seenRank(row), row.id]
  const counts = { online: 0, gone: 0, pending: 0, removed: 0 }
  let total = 0
  let first: readonly AgentRow[] = []
  for await (const slice of agents.slices()) {
    const matching = slice.filter(
      ({ tenantId, text }) =>
        (tenant === undefined || tenantId === tenant) && words.every((one) => text.includes(one)),
    )
    for (const row of matching) counts[row.state] += 1
    const wanted = state === 'all' ? matching : matching.filter((row) => row.state === state)
    total += wanted.length
    // One more than the limit shows that the list goes on.
    first = pageOf(first.concat(wanted), { keyOf, limit: limit + 1, cursor }).items
  }
  return { ...pageOf(first, { keyOf, limit }), total, counts }
}

const DIRECTIONS = { name: 0, recent: -1, silent: 1 } as const satisfies Record<
  AgentSearch['sort'],
  number
>

/** All that are online rank alike, so that a page of them stays as it is. */
function seenRank({ present, last }: AgentRow): number {
  return present.length > 0 ? Number.MAX_SAFE_INTEGER : (last?.atMs ?? 0)
}
