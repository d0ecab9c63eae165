import { BoundedMap } from '../../../../std/bounded-map.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import { RepeatFilter } from '../../../../std/repeat-filter.ts'
import type { NodeServices } from '../../feature.ts'
import { AGENT, splitAgentKey } from '../agent-record.ts'

/** The report that a node has issued a token to an agent. */
export interface TokenIssue {
  /** The `agentKey`. */
  readonly key: string
  /** The id that the agent sent for its machine. On Linux it changes with each boot. */
  readonly machine: string
  readonly address: string
}

/** How many machines are remembered for each agent. */
const MACHINES_MAX = 8
const REPORTED_MAX = 10_000

/**
 * Notices that one key pair runs on several machines, as happens when a disk image is copied.
 *
 * An agent that reboots or moves asks for tokens as the machines A, A, B, B. The order A, B, A
 * occurs only if both run at the same time. The detector then emits an event and logs a warning; it
 * refuses nobody. Its history is in memory, so it starts empty when another node becomes the
 * registrar.
 */
export class DuplicateDetector {
  private readonly node: Pick<NodeServices, 'events' | 'logger'>
  /** The latest machines of each agent, newest first. */
  private readonly machines = new BoundedMap<string, readonly string[]>(AGENT.budget)
  /** An agent is reported at most once a day. */
  private readonly reported = new RepeatFilter(DAY_MS, REPORTED_MAX)

  constructor(node: DuplicateDetector['node']) {
    this.node = node
  }

  note({ key, machine, address }: TokenIssue, nowMs: number): void {
    const earlier = this.machines.get(key) ?? []
    if (earlier[0] === machine) return
    const others = earlier.filter((other) => other !== machine)
    this.machines.set(key, [machine, ...others].slice(0, MACHINES_MAX))
    if (!earlier.includes(machine) || !this.reported.isNew(key, nowMs)) return
    const { tenantId, name } = splitAgentKey(key)
    this.node.events.emit({ type: 'agent.duplicated', subject: name, tenantId, data: { address } })
    const about = { agent: key, 'client-ip': address }
    this.node.logger.child('enrollment').warn('one identity runs on several machines', about)
  }
}
