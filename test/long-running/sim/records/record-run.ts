import { randomBelow } from '#std/prng.ts'
import { EventChecks } from './event-checks.ts'
import { RecordChecks } from './record-checks.ts'
import { RecordWorld, type Machine } from './record-world.ts'
import { SimDisk } from './sim-disk.ts'
import { SimNode, type NodeWatch } from './sim-node.ts'
import { StartChecks } from './start-checks.ts'

const STEPS = 80
const SKEW_MS_MAX = 600_000
/** Gossip finds nodes again that were cut off, digests are compared, and back-offs end. */
const HEALING_MS = 120_000
/** How long a cluster that has healed is watched. */
const CALM_MS = 2_500

export type RecordResult = Pick<RecordWorld, 'violation' | 'reached'>

/**
 * One run: writes and events under crashes, stops, joint restarts, one-way partitions, full disks,
 * clock skew and a failing webhook, and then healing. The three `*-checks.ts` say what has to hold.
 */
export async function runRecordSeed(seed: number): Promise<RecordResult> {
  const run = new RecordRun(seed)
  await run.disturb()
  await run.heal()
  if (run.sim.random() < 0.3) await run.loseOne()
  return run.sim
}

export class RecordRun implements NodeWatch {
  readonly sim: RecordWorld
  private readonly machines: readonly Machine[]
  readonly records: RecordChecks
  private readonly starts: StartChecks
  readonly events: EventChecks
  private isHealing = false

  /** Without `machines`, the seed chooses them. */
  constructor(seed: number, machines?: readonly Machine[]) {
    const sim = new RecordWorld(seed)
    const { random } = sim
    const [diskShare, skewMs] = [sim.pick([0, 0.5, 1]), sim.pick([0, SKEW_MS_MAX])]
    this.sim = sim
    this.machines =
      machines ??
      Array.from({ length: 2 + randomBelow(random, 4) }, (_, i) => ({
        id: `n${i}`,
        disk: random() < diskShare ? new SimDisk() : undefined,
        skewMs: Math.round((2 * random() - 1) * skewMs),
      }))
    this.starts = new StartChecks(sim)
    this.records = new RecordChecks(sim, this.machines, (write) => this.starts.acknowledged(write))
    this.events = new EventChecks(sim)
  }

  async disturb(): Promise<void> {
    const { sim } = this
    this.startAll()
    await sim.run(3_000)
    for (let step = 0; step < STEPS; step++) {
      this.act()
      await sim.run(sim.pick([5, 30, 300, 3_000]) * sim.random())
    }
  }

  async heal(): Promise<void> {
    const { sim } = this
    const disks = this.machines.flatMap(({ disk }) => disk ?? [])
    this.isHealing = true
    sim.healNetwork()
    for (const disk of disks) disk.setFull(false, sim.world.nowMs)
    await this.settle(async () => this.unready())
    this.records.heal()
    await this.events.heal(disks)
    // First without the nodes that are down: a start would make all nodes read each other.
    await this.settle(async () => this.records.differing() ?? this.events.differing())
    this.startAll()
    await this.settle(async () => this.unsettled())
    // Gossip brings the last digests.
    await sim.run(CALM_MS)
    const pullCount = sim.callCounts.get('records.pull')
    await sim.run(CALM_MS)
    const unsettled = await this.unsettled()
    sim.check(unsettled === undefined, `after healing, ${unsettled}`)
    sim.check(sim.callCounts.get('records.pull') === pullCount, 'nodes pull without end')
  }

  /** In a calm cluster a node dies whose last events one peer has missed. No start follows. */
  async loseOne(): Promise<void> {
    const { sim, events } = this
    const [node, missing] = [sim.pick(sim.members), sim.pick(sim.members)]
    sim.silence([node.id], [missing.id])
    events.emit(node)
    await sim.run(200 * sim.random())
    this.kill(node)
    sim.healNetwork()
    await events.heal([])
    await this.settle(async () => events.differing())
  }

  joins(node: SimNode): void {
    this.starts.joins(node)
  }

  givesUp(node: SimNode): void {
    this.starts.givesUp(node)
  }

  serves(node: SimNode): void {
    this.starts.serves(node)
  }

  async posts(node: SimNode, body: string): Promise<number> {
    return this.events.posts(node, body)
  }

  /** Lets time pass until `amiss` finds nothing. */
  private async settle(amiss: () => Promise<string | undefined>): Promise<void> {
    const { sim } = this
    const endMs = sim.world.nowMs + HEALING_MS
    while (sim.world.nowMs < endMs && (await amiss()) !== undefined) await sim.run(500)
    const found = await amiss()
    sim.check(found === undefined, `after healing, ${found}`)
  }

  private async unsettled(): Promise<string | undefined> {
    const { sim, records, events } = this
    if (sim.nodes.size < this.machines.length) return 'a node has not started'
    const amiss = this.unready() ?? records.differing() ?? records.lost()
    return amiss ?? (await events.differing()) ?? events.lost()
  }

  private unready(): string | undefined {
    const { nodes } = this.sim
    for (const [id, node] of nodes) {
      if (node.state !== 'serving') return `${id} is not ready`
      if (node.isUninformed) return `${id} is uninformed`
      const isKnown = (other: string) => node.process.table.node(other)?.status === 'reachable'
      if (![...nodes.keys()].every(isKnown)) return `${id} misses a node`
    }
    return undefined
  }

  private act(): void {
    const { sim } = this
    const { id, disk } = sim.pick(this.machines)
    const node = sim.nodes.get(id)
    const chance = sim.random()
    if (node === undefined) return this.startAll()
    if (chance < 0.02) return void (node.state === 'serving' && this.writeAndStop(node))
    if (chance < 0.38) return void (takesWrites(node) && this.records.write(node))
    if (chance < 0.58) return void (node.state === 'serving' && this.events.emit(node))
    if (chance < 0.61) return void (node.state === 'serving' && this.crashDuringEmit(node))
    if (chance < 0.65) return this.events.changeReceiver()
    if (chance < 0.71) return this.kill(node)
    if (chance < 0.77) return void (node.state === 'serving' && this.stop(node))
    if (chance < 0.8) {
      for (const other of sim.nodes.values()) if (sim.random() < 0.7) this.kill(other)
      return this.startAll()
    }
    if (chance < 0.86) return disk?.setFull(!disk.isFull, sim.world.nowMs)
    if (chance < 0.93) return sim.healNetwork()
    const others = this.machines.map((other) => other.id).filter(() => sim.random() < 0.7)
    if (sim.random() < 0.5) sim.silence(others, [id])
    else sim.silence([id], others)
  }

  startAll(): void {
    const { sim, machines } = this
    const join = machines.map(({ id }) => sim.world.getAddress(id))
    for (const machine of machines.filter(({ id }) => !sim.nodes.has(id))) {
      const node = new SimNode(sim, machine, this)
      this.events.watch(node)
      void node.start(join)
    }
  }

  /** Kills the node when only some of its peers have received its last event. */
  private async crashDuringEmit(node: SimNode): Promise<void> {
    this.events.emit(node)
    await node.timers.wait(10 * this.sim.random())
    if (!this.isHealing) this.kill(node)
  }

  /** The node is stopped right after a write that reached nobody. */
  private async writeAndStop(node: SimNode): Promise<void> {
    const { sim } = this
    sim.silence([node.id], [...sim.nodes.keys()])
    void this.records.write(node)
    await node.timers.wait(20)
    if (this.isHealing) return
    sim.healNetwork()
    if (node.state === 'serving') await this.stop(node)
  }

  kill(node: SimNode): void {
    this.events.killed(node)
    node.end()
  }

  async stop(node: SimNode): Promise<void> {
    const { nowMs } = this.sim.world
    await node.flush()
    this.events.saved(node, nowMs)
    await this.records.close(node)
    await node.leave()
  }
}

/** The admin port is open before the node is ready. */
function takesWrites({ state }: SimNode): boolean {
  return state === 'joining' || state === 'serving'
}
