import type { RecordKind } from '../../../../src/server/records/record-kind.ts'
import { recordText, type SharedRecord, replaces } from '../../../../src/server/records/record.ts'
import { type Random, randomBelow } from '../../../../src/std/prng.ts'
import { RecordWorld, type RecordNode, KINDS } from './record-world.ts'
import { SimDisk } from './sim-disk.ts'

const STEPS = 60
const KEYS = 12
const SKEW_MS_MAX = 600_000
/** Gossip finds nodes again that were cut off, and digests are compared. */
const HEALING_MS = 60_000

/** A machine: its disk and its wrong clock outlive its processes. */
interface Machine {
  readonly id: string
  readonly disk: SimDisk | undefined
  readonly skewMs: number
}

export interface RecordResult {
  readonly violation: string | undefined
  /** How often the run got to each situation that its checks are about. */
  readonly reached: ReadonlyMap<string, number>
}

/**
 * One run: writes under crashes, stops, joint restarts, one-way partitions, full disks and clock
 * skew, and then healing. It checks that a response tells the truth about who holds a write, that a
 * stopping node hands over, that nothing is lost which a node or a disk holds, and that all agree.
 */
export async function runRecordSeed(seed: number): Promise<RecordResult> {
  const run = new RecordRun(seed)
  await run.disturb()
  await run.heal()
  return run
}

class RecordRun implements RecordResult {
  violation: string | undefined
  readonly reached = new Map<string, number>()
  private readonly sim: RecordWorld
  private readonly random: Random
  private readonly machines: readonly Machine[]
  /** Grows with each change of the network. */
  private networkVersion = 0

  constructor(seed: number) {
    this.sim = new RecordWorld(seed)
    const random = this.sim.world.random()
    this.random = random
    const [diskShare, skewMs] = [this.pick([0, 0.5, 1]), this.pick([0, SKEW_MS_MAX])]
    this.machines = Array.from({ length: 2 + randomBelow(random, 4) }, (_, i) => ({
      id: `n${i}`,
      disk: random() < diskShare ? new SimDisk() : undefined,
      skewMs: Math.round((2 * random() - 1) * skewMs),
    }))
  }

  async disturb(): Promise<void> {
    this.startAll()
    await this.sim.run(3_000)
    for (let step = 0; step < STEPS; step++) {
      this.act()
      await this.sim.run(this.pick([5, 30, 300, 3_000]) * this.random())
    }
  }

  async heal(): Promise<void> {
    const { sim, machines } = this
    this.networkVersion += 1
    sim.world.network.heal()
    for (const { disk } of machines) if (disk !== undefined) disk.isFull = false
    // Writes and stops come to their end.
    await sim.run(10_000)
    const held = [
      ...[...sim.nodes.values()].flatMap(({ records }) => records.all()),
      ...machines.flatMap(({ disk }) => disk?.records ?? []),
    ]
    this.startAll()
    await sim.run(HEALING_MS)
    const { pullCount } = sim
    await sim.run(5_000)
    this.check(sim.pullCount === pullCount, 'nodes pull without end')
    const [first, ...others] = sim.nodes.values()
    const texts = ({ records }: RecordNode) => records.all().map(recordText).sort().join()
    this.check(
      others.every((node) => texts(node) === texts(first as RecordNode)),
      'nodes differ',
    )
    for (const { id, records, disk, enforced } of sim.nodes.values()) {
      const all = records.all()
      this.check(
        held.every((record) => covers(all, record)),
        `${id} has lost a record`,
      )
      this.check(
        disk === undefined || all.every((record) => covers(disk.records, record)),
        `the disk of ${id} lacks a record`,
      )
      const live = KINDS.flatMap((kind) => records.list(kind)).map(({ key }) => key)
      this.check(
        live.sort().join() === [...enforced].sort().join(),
        `${id} enforces other records than it has`,
      )
    }
  }

  private act(): void {
    const { sim } = this
    const { id, disk } = this.pick(this.machines)
    const node = sim.nodes.get(id)
    const chance = this.random()
    if (node === undefined) return this.startAll()
    if (chance < 0.55) return void this.write(node)
    if (chance < 0.63) return sim.crash(id)
    if (chance < 0.71) return void this.stop(node)
    if (chance < 0.74) {
      for (const other of sim.nodes.keys()) if (this.random() < 0.7) sim.crash(other)
      return this.startAll()
    }
    if (chance < 0.82) return void (disk && (disk.isFull = !disk.isFull))
    this.networkVersion += 1
    if (chance < 0.9) return sim.world.network.heal()
    const others = this.machines.map((other) => other.id).filter(() => this.random() < 0.7)
    if (this.random() < 0.5) sim.world.silence(others, [id])
    else sim.world.silence([id], others)
  }

  private startAll(): void {
    for (const { id, disk, skewMs } of this.machines) {
      if (!this.sim.nodes.has(id)) void this.sim.start(id, disk, skewMs)
    }
  }

  private async write(node: RecordNode): Promise<void> {
    if (node.state !== 'running') return
    const { id, records, disk } = node
    const number = randomBelow(this.random, KEYS)
    const [kind, key] = [KINDS[number % KINDS.length] as RecordKind<object>, `key ${number}`]
    const before = records.all()
    const inReach = this.peersOf(node, true)
    const known = this.peersOf(node, false)
    const { networkVersion } = this
    const outcome = this.random() < 0.3 ? records.delete(kind, key) : records.put(kind, key, {})
    const record = records.all().find((held) => held.key === key) as SharedRecord
    this.check(!covers(before, record), `a write on ${id} is older than what it replaces`)
    const written = await outcome.catch(() => undefined)
    if (written === undefined) return this.note('refused')
    const { durable, missing_nodes: missing = [] } = written
    const isOnDisk = (on: SimDisk | undefined) => covers(on?.records ?? [], record)
    this.check(!durable || isOnDisk(disk), `${id} calls a write durable that its disk lacks`)
    this.check(
      disk === undefined || this.machines.some((other) => isOnDisk(other.disk)),
      `${id} acknowledged a write that no disk has`,
    )
    this.check(
      new Set(missing.map((named) => named.id)).size === missing.length,
      `${id} names a node twice`,
    )
    for (const other of known.filter(({ process }) => !process.ended)) {
      const isHeld = covers(other.records.all(), record)
      const isNamed = missing.some((named) => named.id === other.id)
      // Also a node whose next process is not known yet: that one catches up at its start.
      const hasLeft = (node.process.table.node(other.id)?.status ?? 'left') === 'left'
      this.note(isNamed ? 'named' : 'held')
      this.check(
        isHeld || isNamed || hasLeft,
        `${id} does not name ${other.id}, which lacks a write`,
      )
      const wasInReach = inReach.includes(other) && networkVersion === this.networkVersion
      this.check(isHeld || !wasInReach, `${other.id} is in reach of ${id}, and lacks its write`)
    }
  }

  private async stop(node: RecordNode): Promise<void> {
    if (node.state !== 'running') return
    const { sim, networkVersion } = this
    const held = node.records.all()
    const heirs = this.peersOf(node, true).filter((heir) => this.peersOf(heir, true).includes(node))
    const isNeeded = heirs.some(
      (heir) => !held.every((record) => covers(heir.records.all(), record)),
    )
    node.state = 'stopping'
    await node.records.close()
    if (node.process.ended) return
    for (const { id, records, process } of networkVersion === this.networkVersion ? heirs : []) {
      if (isNeeded) this.note('handed over')
      const hasAll = process.ended || held.every((record) => covers(records.all(), record))
      this.check(hasAll, `${node.id} has stopped without handing over to ${id}`)
    }
    node.process.leave()
    await sim.wait(node.process, 500)
    sim.crash(node.id)
  }

  /** The processes that a node knows; `inReach`: only those that it can give records. */
  private peersOf(node: RecordNode, inReach: boolean): RecordNode[] {
    return [...this.sim.nodes.values()].filter((other) => {
      const known = node.process.table.node(other.id)
      if (other === node || known === undefined || known.status === 'left') return false
      const takes = known.status === 'reachable' && known.features.has('takes-records')
      return !inReach || (takes && other.state === 'running' && this.sim.areConnected(node, other))
    })
  }

  private pick<Item>(items: readonly Item[]): Item {
    return items[randomBelow(this.random, items.length)] as Item
  }

  private note(situation: string): void {
    this.reached.set(situation, (this.reached.get(situation) ?? 0) + 1)
  }

  private check(holds: boolean, otherwise: string): void {
    if (!holds) this.violation ??= `at ${this.sim.world.nowMs.toFixed(0)} ms: ${otherwise}`
  }
}

/** Whether the records have this version of a record, or a newer one. */
function covers(records: readonly SharedRecord[], record: SharedRecord): boolean {
  return records.some((held) => held.key === record.key && !replaces(record, held))
}
