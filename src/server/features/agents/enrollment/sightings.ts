import { RepeatFilter } from '../../../../std/repeat-filter.ts'
import type { NodeServices } from '../../feature.ts'
import { AGENT, splitAgentKey } from '../agent-record.ts'

/** An agent got a token. */
export interface Sighting {
  readonly key: string
  readonly machine: string
  readonly address: string
}

const MACHINES_MAX = 8
const REPEAT_MS = 86_400_000
const REPORTED_MAX = 10_000

/**
 * Notices one identity on two machines. An agent that restarts or moves gets its tokens as the
 * machines A, A, B, B. Only two that run side by side get them as A, B, A.
 */
export class Sightings {
  private readonly node: Pick<NodeServices, 'events' | 'logger'>
  /** The last machines of each agent, the latest first. */
  private readonly machines = new Map<string, readonly string[]>()
  private readonly reported = new RepeatFilter(REPEAT_MS, REPORTED_MAX)

  constructor(node: Sightings['node']) {
    this.node = node
  }

  note({ key, machine, address }: Sighting, nowMs: number): void {
    const earlier = this.machines.get(key) ?? []
    if (earlier[0] === machine) return
    if (this.machines.size > AGENT.budget) this.machines.clear()
    const others = earlier.filter((other) => other !== machine)
    this.machines.set(key, [machine, ...others].slice(0, MACHINES_MAX))
    if (!earlier.includes(machine) || !this.reported.isNew(key, nowMs)) return
    const { tenantId, name } = splitAgentKey(key)
    this.node.events.emit({ type: 'agent.duplicated', subject: name, tenantId, data: { address } })
    const about = { agent: key, 'client-ip': address }
    this.node.logger.child('enrollment').warn('one identity runs on several machines', about)
  }
}
