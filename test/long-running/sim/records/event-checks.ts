import type { RecordWorld } from './record-world.ts'
import type { SimDisk } from './sim-disk.ts'
import type { SimNode } from './sim-node.ts'

const SUBJECTS = ['shop', 'wiki', 'mail']
/** A node that is killed loses its last second, and the write that had begun. */
const UNSAVED_MS = 1_100

/** The statuses of a receiver in each mood. 0: it takes the event, and its response is lost. */
const MOODS = [[204], [204, 204, 0, 400, 503], [503]] as const

/**
 * Makes events, is the webhook's receiver, and checks what docs/reference/events.md promises:
 *
 *     after healing, every node has each event that a living node had
 *     the receiver gets each event that a living node or a disk held, or that a disk had to hold
 *     no node sends an event while it holds an earlier one of that subject from the same process
 */
export class EventChecks {
  private readonly sim: RecordWorld
  private statuses: readonly number[] = MOODS[0]
  /** When the bus of each process got each event. */
  private readonly heard = new Map<SimNode, Map<string, number>>()
  /** For each event, those that its process reported of its subject before. */
  private readonly earlier = new Map<string, readonly string[]>()
  private readonly received = new Set<string>()
  /** Events that have to reach the receiver, and that have to reach all logs. */
  private readonly owed = new Set<string>()
  private readonly logged = new Set<string>()

  constructor(sim: RecordWorld) {
    this.sim = sim
  }

  watch(node: SimNode): void {
    const heard = new Map<string, number>()
    const own = new Map<string, readonly string[]>()
    this.heard.set(node, heard)
    node.bus.subscribe(({ id, nodeId, subject }) => {
      heard.set(id, this.sim.world.nowMs)
      if (nodeId !== node.id || this.earlier.has(id)) return
      const before = own.get(subject) ?? []
      this.earlier.set(id, before)
      own.set(subject, [...before, id])
    })
  }

  /** One event, or several in the same millisecond. */
  emit({ bus }: SimNode, count?: number): void {
    const subject = this.sim.pick(SUBJECTS)
    for (let i = count ?? this.sim.pick([1, 1, 3]); i > 0; i--) {
      bus.emit({ type: 'tunnel.connected', subject })
    }
  }

  changeReceiver(): void {
    this.statuses = this.sim.pick(MOODS)
  }

  failReceiver(): void {
    this.statuses = MOODS[2]
  }

  async posts(node: SimNode, body: string): Promise<number> {
    const { sim, received } = this
    const { id } = JSON.parse(body) as { id: string }
    const held = new Set([...(this.heard.get(node)?.keys() ?? []), ...(await node.waiting())])
    const missing = this.earlier.get(id)?.filter((before) => !received.has(before)) ?? []
    const isInOrder = received.has(id) || missing.every((before) => !held.has(before))
    sim.check(isInOrder, `${node.id} sends an event before an earlier one that it holds`)
    await node.timers.wait(50 * sim.random())
    const status = sim.pick(this.statuses)
    if (status < 300) {
      if (received.has(id)) sim.note('event sent twice')
      else if (missing.length > 0) sim.note('event overtaken')
      if (this.heard.get(node)?.has(id) === false) sim.note('missed event sent')
      received.add(id)
    }
    await node.timers.wait(50 * sim.random())
    if (status === 0) throw new Error('connection reset')
    return status
  }

  killed(node: SimNode): void {
    if (node.state !== 'stopping') this.saved(node, this.sim.world.nowMs - UNSAVED_MS)
  }

  /** The disk of the node has to hold what it had heard at that time, unless it was full since. */
  saved(node: SimNode, untilMs: number): void {
    const { disk } = node
    if (disk === undefined || disk.isFull || disk.freedMs > untilMs) return
    for (const [id, heardMs] of this.heard.get(node) ?? []) {
      if (heardMs > untilMs || this.received.has(id)) continue
      this.sim.note('event left on a disk')
      this.owed.add(id)
    }
  }

  /** From now on no process ends, and the receiver accepts everything. */
  async heal(disks: readonly SimDisk[]): Promise<void> {
    for (const { id } of disks.flatMap(({ events }) => events)) this.owed.add(id)
    this.statuses = MOODS[0]
    for (const node of this.sim.members) {
      for (const { id } of node.log.all()) this.logged.add(id)
      for (const id of this.heard.get(node)?.keys() ?? []) this.owed.add(id)
      for (const id of await node.waiting()) this.owed.add(id)
    }
  }

  /** All nodes have to have the same events, of which none waits. */
  async differing(): Promise<string | undefined> {
    const { members } = this.sim
    const all = [...this.logged, ...members.flatMap(({ log }) => log.all().map(({ id }) => id))]
    for (const node of members) {
      if (!all.every((id) => node.log.has(id))) return `${node.id} lacks an event`
      if ((await node.waiting()).length > 0) return `events still wait on ${node.id}`
    }
    return undefined
  }

  lost(): string | undefined {
    return [...this.owed].every((id) => this.received.has(id))
      ? undefined
      : 'the webhook has not got an event'
  }
}
