import type { SharedRecord } from '#server/state/records/store/record.ts'
import { covers } from './covers.ts'
import type { RecordWorld } from './record-world.ts'
import { JOIN_TIMEOUT_MS, type SimNode } from './sim-node.ts'

/** The cluster at the moment when a node opened its gossip port. */
interface Start {
  readonly atMs: number
  readonly acknowledged: readonly SharedRecord[]
  /** The records of each process then, of this one too. */
  readonly held: ReadonlyMap<SimNode, readonly SharedRecord[]>
  /** Undefined during a partition. */
  readonly networkVersion: number | undefined
}

/**
 * Checks that a node which becomes ready has each write that was acknowledged before its start. It
 * may lack one only where docs/reference/cluster.md says so:
 *
 *     it waited for the time to join, and logged that
 *     it has the records of a serving node that lacked the write itself
 *     no process that held the write ran all through its start
 */
export class StartChecks {
  private readonly sim: RecordWorld
  private readonly writes: SharedRecord[] = []
  private readonly starts = new Map<SimNode, Start>()

  constructor(sim: RecordWorld) {
    this.sim = sim
  }

  acknowledged(record: SharedRecord): void {
    this.writes.push(record)
  }

  joins(node: SimNode): void {
    const { sim } = this
    this.starts.set(node, {
      atMs: sim.world.nowMs,
      acknowledged: [...this.writes],
      held: new Map(sim.members.map((member) => [member, member.records.all()])),
      networkVersion: sim.isPartitioned ? undefined : sim.networkVersion,
    })
  }

  serves(node: SimNode): void {
    const { sim } = this
    const start = this.starts.get(node) as Start
    const records = node.records.all()
    const hasWarned = node.logger.entries.some(
      ({ level, message }) => level === 'warn' && message.startsWith('starting without the state'),
    )
    sim.check(hasWarned || !node.isUninformed, `${node.id} is uninformed without a warning`)
    if (hasWarned) return this.timedOut(node, 'uninformed', false)
    for (const write of start.acknowledged) {
      const holders = [...start.held].filter(([, held]) => covers(held, write))
      const isOwn = holders.some(([holder]) => holder === node)
      if (covers(records, write)) sim.note(isOwn ? 'write read at start' : 'write fetched at start')
      else if (isOwn) sim.check(false, `${node.id} has lost a write of its disk`)
      else if (holders.every(([holder]) => holder.isOver)) sim.note('all holders down')
      else {
        const lacked = (informant: SimNode) => !covers(start.held.get(informant) ?? [], write)
        sim.check(
          [...node.informants].some(lacked),
          `${node.id} is ready without a write from before its start`,
        )
        sim.note('informant lacked a write')
      }
    }
  }

  /** Only a peer can clear the id of the node: it has to be out of reach, or to have ended. */
  givesUp(node: SimNode): void {
    const peers = [...(this.starts.get(node) as Start).held.keys()]
    const hasLostPeer = peers.some(({ isOver }) => isOver)
    this.timedOut(node, 'id in doubt', hasLostPeer)
  }

  private timedOut(node: SimNode, situation: string, hasCause: boolean): void {
    const { sim } = this
    const { id } = node
    const { atMs, networkVersion } = this.starts.get(node) as Start
    sim.note(situation)
    sim.check(sim.world.nowMs - atMs >= JOIN_TIMEOUT_MS, `${id} gave up before the time to join`)
    sim.check(hasCause || networkVersion !== sim.networkVersion, `${id} gave up in a whole network`)
  }
}
