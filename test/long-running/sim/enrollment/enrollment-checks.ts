import type { AgentRecord } from '#server/features/agents/agent-record.ts'
import { getEnrollmentId } from '#server/features/agents/enrollment/agent-index.ts'
import type { RecordWorld } from '../records/record-world.ts'
import type { AgentWatch, EnrollingNode } from './enrolling-node.ts'

/**
 * What has to hold for enrollments. Every version that any node holds for a moment counts, whether
 * or not an agent was told of it.
 *
 * - A name gets another owner only after an operator has cleared the one before.
 * - A join key enrolls no more agents than it permits.
 * - A node that has held a removal never admits that agent again, and after healing no node does.
 * - After healing, every agent that was not cleared is there, and none that was.
 */
export class EnrollmentChecks implements AgentWatch {
  /** The uses that each join key permits, by its id. */
  readonly uses = new Map<string, number>()
  /** The ids of the join keys that let a re-imaged device take its name. */
  readonly reenrolling = new Set<string>()
  private readonly sim: RecordWorld
  /** All enrollments, by `getEnrollmentId`. */
  private readonly seen = new Map<string, { readonly key: string; readonly agent: AgentRecord }>()
  /** The enrollments that an operator has begun to clear. */
  private readonly marked = new Set<string>()
  private readonly removedAt = new WeakMap<EnrollingNode, Set<string>>()
  /** What was acknowledged to an operator. */
  private readonly acknowledged = new Map<string, 'removed' | 'cleared'>()

  constructor(sim: RecordWorld) {
    this.sim = sim
  }

  holds(node: EnrollingNode, key: string, agent: AgentRecord | undefined): void {
    if (agent === undefined) return
    const { sim, seen } = this
    const id = getEnrollmentId({ key, agent })
    const removed = this.removedAt.get(node) ?? new Set()
    this.removedAt.set(node, removed)
    // A removal also covers the key pairs of later re-enrollments.
    const removalId = `${key} ${agent.enrolledAtMs}`
    if (agent.state === 'removed') removed.add(removalId)
    else sim.check(!removed.has(removalId), `${node.id} has undone the removal of ${id}`)
    if (seen.has(id)) return
    const earlier = [...seen].filter(([, other]) => other.key === key)
    const isReimaged = earlier.some(([, other]) => other.agent.enrolledAtMs === agent.enrolledAtMs)
    if (isReimaged && this.reenrolling.has(agent.joinKeyId)) return
    const owner = earlier.find(([otherId]) => !this.marked.has(otherId))
    sim.check(owner === undefined, `${id} has taken the name of ${owner?.[0]}`)
    if (earlier.length > 0) sim.note('name enrolled again')
    seen.set(id, { key, agent })
    const { joinKeyId } = agent
    const count = [...seen.values()].filter((one) => one.agent.joinKeyId === joinKeyId).length
    sim.check(count <= (this.uses.get(joinKeyId) ?? 0), `${id} is use ${count} of ${joinKeyId}`)
  }

  cleared(id: string): void {
    this.marked.add(id)
  }

  /** Notes that an operator got a 200 for removing or clearing this agent. */
  ended(key: string, agent: AgentRecord, how: 'removed' | 'cleared'): void {
    const id = getEnrollmentId({ key, agent })
    if (this.acknowledged.get(id) !== 'cleared') this.acknowledged.set(id, how)
  }

  /** Describes what is wrong in a node's state after the cluster has healed, if anything. */
  findInconsistency({ id: nodeId, agentIndex }: EnrollingNode): string | undefined {
    for (const [id, { key, agent: original }] of this.seen) {
      const agent = agentIndex.get(key)
      const held = agent?.enrolledAtMs === original.enrolledAtMs ? agent : undefined
      const end = this.acknowledged.get(id)
      if (held === undefined && !this.marked.has(id)) return `${nodeId} has lost ${id}`
      if (held !== undefined && end === 'cleared') return `${nodeId} has the cleared ${id}`
      if (held && end === 'removed' && held.state !== end) return `${nodeId} admits ${id}`
    }
    return undefined
  }
}
