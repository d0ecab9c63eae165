import { hasAnnounced } from '#core/routing-table/node.ts'
import type { RecordKind } from '#server/state/records/record-kind.ts'
import { serializeCanonical, type SharedRecord } from '#server/state/records/store/record.ts'
import { randomBelow } from '#std/prng.ts'
import { covers } from './covers.ts'
import type { Machine, RecordWorld } from './record-world.ts'
import type { SimDisk } from './sim-disk.ts'
import { KINDS, type SimNode } from './sim-node.ts'

const KEYS = 12

/**
 * Writes records, and checks that a response tells the truth about who holds a write, that a
 * stopping node hands over, that nothing is lost which a node or a disk holds, and that all agree.
 */
export class RecordChecks {
  private readonly sim: RecordWorld
  private readonly machines: readonly Machine[]
  private readonly acknowledged: (record: SharedRecord) => void
  private held: readonly SharedRecord[] = []

  constructor(
    sim: RecordWorld,
    machines: readonly Machine[],
    acknowledged: RecordChecks['acknowledged'],
  ) {
    this.sim = sim
    this.machines = machines
    this.acknowledged = acknowledged
  }

  /** From now on no process ends. */
  heal(): void {
    this.held = [
      ...this.sim.members.flatMap(({ records }) => records.all()),
      ...this.machines.flatMap(({ disk }) => disk?.records ?? []),
    ]
  }

  lost(): string | undefined {
    const hasAll = ({ records }: SimNode) => this.held.every((held) => covers(records.all(), held))
    return this.sim.members.every(hasAll) ? undefined : 'a record is lost'
  }

  /** Compares the nodes with each other, with their disks, and with what they enforce. */
  differing(): string | undefined {
    const { members } = this.sim
    const texts = members.map(({ records }) => records.all().map(serializeCanonical).sort().join())
    if (new Set(texts).size > 1) return 'nodes differ'
    for (const { id, records, disk, enforced } of members) {
      const all = records.all()
      const isSaved = disk === undefined || all.every((record) => covers(disk.records, record))
      if (!isSaved) return `the disk of ${id} lacks a record`
      const live = KINDS.flatMap((kind) => records.list(kind)).map(({ key }) => key)
      const isEnforced = live.sort().join() === [...enforced].sort().join()
      if (!isEnforced) return `${id} enforces other records than it has`
    }
    return undefined
  }

  async write(node: SimNode): Promise<void> {
    const { sim } = this
    const { id, records, disk } = node
    const number = randomBelow(sim.random, KEYS)
    const [kind, key] = [KINDS[number % KINDS.length] as RecordKind<object>, `key ${number}`]
    const before = records.all()
    const inReach = new Set(this.peersOf(node, true).filter(stays))
    const known = this.peersOf(node, false)
    const { networkVersion } = sim
    const outcome = sim.random() < 0.3 ? records.delete(kind, key) : records.put(kind, key, {})
    const record = records.all().find((held) => held.key === key) as SharedRecord
    sim.check(!covers(before, record), `a write on ${id} is older than what it replaces`)
    const written = await outcome.catch(() => undefined)
    if (written === undefined) return sim.note('refused')
    this.acknowledged(record)
    const { durable, missing_nodes: missing = [] } = written
    const isOnDisk = (on: SimDisk | undefined) => covers(on?.records ?? [], record)
    sim.check(!durable || isOnDisk(disk), `${id} calls a write durable that its disk lacks`)
    sim.check(
      disk === undefined || this.machines.some((other) => isOnDisk(other.disk)),
      `${id} acknowledged a write that no disk has`,
    )
    sim.check(
      new Set(missing.map((named) => named.id)).size === missing.length,
      `${id} names a node twice`,
    )
    for (const other of known.filter(({ isOver }) => !isOver)) {
      const isHeld = covers(other.records.all(), record)
      const isNamed = missing.some((named) => named.id === other.id)
      // Also a node whose next process is not known yet: that one catches up at its start.
      const hasLeft = (node.process.table.node(other.id)?.status ?? 'left') === 'left'
      sim.note(isNamed ? 'named' : 'held')
      sim.check(
        isHeld || isNamed || hasLeft,
        `${id} does not name ${other.id}, which lacks a write`,
      )
      const wasInReach = inReach.has(other) && networkVersion === sim.networkVersion
      sim.check(isHeld || !wasInReach, `${other.id} is in reach of ${id}, and lacks its write`)
    }
  }

  /** Closes the records of a node that stops. */
  async close(node: SimNode): Promise<void> {
    const { sim } = this
    const { networkVersion } = sim
    const held = node.records.all()
    const heirs = this.peersOf(node, true)
      .filter(stays)
      .filter((heir) => this.peersOf(heir, true).includes(node))
    const isNeeded = heirs.some(
      (heir) => !held.every((record) => covers(heir.records.all(), record)),
    )
    await node.records.close()
    if (node.isOver) return
    for (const { id, records, isOver } of networkVersion === sim.networkVersion ? heirs : []) {
      if (isNeeded) sim.note('handed over')
      const hasAll = isOver || held.every((record) => covers(records.all(), record))
      sim.check(hasAll, `${node.id} has stopped without handing over to ${id}`)
    }
  }

  /** The processes that a node knows; `inReach`: only those that it can give records. */
  private peersOf(node: SimNode, inReach: boolean): SimNode[] {
    return this.sim.members.filter((other) => {
      const known = node.process.table.node(other.id)
      if (other === node || known === undefined || known.status === 'left') return false
      const takes = known.status === 'reachable' && hasAnnounced(known)
      return !inReach || (takes && this.sim.areConnected(node, other))
    })
  }
}

function stays({ state }: SimNode): boolean {
  return state !== 'stopping'
}
