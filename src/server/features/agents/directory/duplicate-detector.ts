import { DAY_MS } from '#std/duration.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import { defineCall } from '../../../cluster/rpc/call.ts'
import { gather } from '../../../cluster/rpc/gather.ts'
import type { NodeServices } from '../../feature.ts'
import { agentKey } from '../agent-record.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { splitAgentDirectoryId } from './last-seen.ts'
import { areDifferentMachines, type MachineSpan } from './machines.ts'

/** RPC that asks each process of a node which machines the given agents are connected from. */
export const MACHINES_CALL = defineCall<readonly unknown[], readonly MachineSpan[]>({
  name: 'agents.machines',
  parse: (ids) => (Array.isArray(ids) ? ids : undefined),
  merge: (results) => results.flat(),
})

/**
 * How long two machines must be active at the same time to count as duplicates. This tolerates a
 * short overlap when a machine is replaced.
 */
const OVERLAP_MIN_MS = 15_000

/** The number of agents per RPC. */
const BATCH_SIZE = 100
const REPORTED_AGENTS_MAX = 10_000

/**
 * Detects when one key pair is used on several machines, as happens when a disk image is cloned. It
 * only reports this and never rejects an agent.
 *
 * The feeds show which agents have tunnels from several machines, but that is not proof: after a
 * reboot or an address change, a dead tunnel stays open for a while. So the detector asks when each
 * machine connected and when it last sent data. These time spans overlap only for a clone.
 *
 *     reboot   A ├────────┤ · · · ·          clone  A ├──────────────────┤
 *              B              ├───────┤             B        ├───────────┤
 *
 * The spans are relative to the time of the RPC, so clock skew between nodes does not matter. Every
 * node runs the detection independently for its own agent table, but only one node reports the
 * result.
 */
export class DuplicateDetector {
  private readonly node: Pick<NodeServices, 'calls' | 'events' | 'logger'>
  private readonly agents: AgentTable
  /** Limits reports to one per agent per day. */
  private readonly reportFilter = new RepeatFilter(DAY_MS, REPORTED_AGENTS_MAX)

  constructor(node: DuplicateDetector['node'], agents: AgentTable) {
    this.node = node
    this.agents = agents
  }

  /**
   * Marks duplicated agents in the table, and emits events for them if `shouldReport` is set. Never
   * rejects.
   */
  async check(nodeIds: readonly string[], shouldReport: boolean): Promise<void> {
    const suspectedRows = [...this.agents.suspectedClones]
    for (let offset = 0; offset < suspectedRows.length; offset += BATCH_SIZE) {
      const rows = suspectedRows.slice(offset, offset + BATCH_SIZE)
      const ids = rows.map(({ id }) => id)
      const spans = (await gather(this.node.calls, nodeIds, MACHINES_CALL, ids)).results.flat()
      for (const row of rows) {
        // An agent that is already marked as duplicated needs no minimum overlap, so it stays
        // marked when its tunnels reconnect to other nodes.
        const overlapMs = row.isDuplicated ? Number.NEGATIVE_INFINITY : OVERLAP_MIN_MS
        const agentSpans = spans.filter(({ id }) => id === row.id)
        const pair = findOverlappingPair(agentSpans, overlapMs)
        this.agents.markDuplicated(row, pair !== undefined)
        if (pair !== undefined && shouldReport) this.report(row, pair)
      }
    }
  }

  private report({ id }: AgentRow, [olderSpan, newerSpan]: MachinePair): void {
    if (!this.reportFilter.isNew(id, performance.now())) return
    const { tenantId, name } = splitAgentDirectoryId(id)
    const data = { address: newerSpan.address, other_address: olderSpan.address }
    this.node.events.emit({ type: 'agent.duplicated', subject: name, tenantId, data })
    this.node.logger.child('enrollment').warn('agent identity is in use on multiple machines', {
      agent: agentKey({ tenantId, name }),
      'client-ip': newerSpan.address,
      'other-ip': olderSpan.address,
    })
  }
}

type MachinePair = readonly [older: MachineSpan, newer: MachineSpan]

/** Finds two machines that were active at the same time for at least `overlapMs`. */
function findOverlappingPair(
  spans: readonly MachineSpan[],
  overlapMs: number,
): MachinePair | undefined {
  const spansByAge = spans.toSorted((a, b) => b.openForMs - a.openForMs)
  for (const [index, olderSpan] of spansByAge.entries()) {
    const newerSpan = spansByAge
      .slice(index + 1)
      .find(
        ({ machine, openForMs, quietForMs }) =>
          areDifferentMachines(machine, olderSpan.machine) &&
          openForMs - Math.max(quietForMs, olderSpan.quietForMs) >= overlapMs,
      )
    if (newerSpan !== undefined) return [olderSpan, newerSpan]
  }
  return undefined
}
