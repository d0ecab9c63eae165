import { DAY_MS } from '../../../../std/duration.ts'
import { RepeatFilter } from '../../../../std/repeat-filter.ts'
import { defineCall } from '../../../rpc/call.ts'
import { gather } from '../../../rpc/gather.ts'
import type { NodeServices } from '../../feature.ts'
import { agentKey } from '../agent-record.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { splitListedId } from './last-seen.ts'
import { areApart, type MachineSpan } from './machines.ts'

/** Asks each process of a node for the machines of these agents (`listedId`). */
export const MACHINES_CALL = defineCall<readonly unknown[], readonly MachineSpan[]>({
  name: 'agents.machines',
  parse: (ids) => (Array.isArray(ids) ? ids : undefined),
  merge: (results) => results.flat(),
})

/** Two machines must be alive together for so long. A successor may start a little early. */
const TOGETHER_MS = 15_000

/** How many agents one call asks about. */
const BATCH = 100
const REPORTED_MAX = 10_000

/**
 * Notices that one key pair runs on several machines, as happens when a disk image is copied. It
 * refuses nobody.
 *
 * The feeds show which agents have tunnels from several machines. That is no proof yet: after a
 * reboot or a change of address, a dead tunnel stays open for a while. So the detector asks when
 * each machine connected, and when it last sent a byte. Only a copy makes these spans overlap.
 *
 *     reboot   A ├────────┤ · · · ·          copy   A ├──────────────────┤
 *              B              ├───────┤             B        ├───────────┤
 *
 * The spans are measured back from the moment of the call, so the nodes' clocks need not agree.
 * Every node decides by itself, for its own list of agents. One of them reports.
 */
export class DuplicateDetector {
  private readonly node: Pick<NodeServices, 'calls' | 'events' | 'logger'>
  private readonly agents: AgentTable
  /** An agent is reported at most once a day. */
  private readonly reported = new RepeatFilter(DAY_MS, REPORTED_MAX)

  constructor(node: DuplicateDetector['node'], agents: AgentTable) {
    this.node = node
    this.agents = agents
  }

  /** Marks the copied agents in the table, and with `reports` emits their events. Never rejects. */
  async check(nodeIds: readonly string[], reports: boolean): Promise<void> {
    const suspects = [...this.agents.onSeveralMachines]
    for (let at = 0; at < suspects.length; at += BATCH) {
      const rows = suspects.slice(at, at + BATCH)
      const ids = rows.map(({ id }) => id)
      const spans = (await gather(this.node.calls, nodeIds, MACHINES_CALL, ids)).results.flat()
      for (const row of rows) {
        // A known copy stays one while its tunnels move to other nodes.
        const togetherMs = row.isDuplicated ? Number.NEGATIVE_INFINITY : TOGETHER_MS
        const own = spans.filter(({ id }) => id === row.id)
        const pair = pairOf(own, togetherMs)
        this.agents.markDuplicated(row, pair !== undefined)
        if (pair !== undefined && reports) this.report(row, pair)
      }
    }
  }

  private report({ id }: AgentRow, [older, newer]: Pair): void {
    if (!this.reported.isNew(id, performance.now())) return
    const { tenantId, name } = splitListedId(id)
    const data = { address: newer.address, other_address: older.address }
    this.node.events.emit({ type: 'agent.duplicated', subject: name, tenantId, data })
    this.node.logger.child('enrollment').warn('one identity runs on several machines', {
      agent: agentKey({ tenantId, name }),
      'client-ip': newer.address,
      'other-ip': older.address,
    })
  }
}

type Pair = readonly [older: MachineSpan, newer: MachineSpan]

/** Two machines that were alive together for at least so long. */
function pairOf(spans: readonly MachineSpan[], togetherMs: number): Pair | undefined {
  const byAge = spans.toSorted((a, b) => b.openForMs - a.openForMs)
  for (const [index, older] of byAge.entries()) {
    const newer = byAge
      .slice(index + 1)
      .find(
        ({ machine, openForMs, quietForMs }) =>
          areApart(machine, older.machine) &&
          openForMs - Math.max(quietForMs, older.quietForMs) >= togetherMs,
      )
    if (newer !== undefined) return [older, newer]
  }
  return undefined
}
