import { RecordError } from '#server/state/records/store/record-set.ts'
import { DAY_MS } from '#std/duration.ts'
import { randomBelow } from '#std/prng.ts'
import { type Machine, RecordWorld } from './record-world.ts'
import { SimDisk } from './sim-disk.ts'
import { KINDS, SimNode } from './sim-node.ts'

const STEPS = 16
const YEAR_MS = 365 * DAY_MS
/** A run lasts less than this, so that only a wrong clock ends a record. */
const LIFE_MS = 1.5 * YEAR_MS
/** A little less than a set may be silent and still count as in touch, and the time of a call. */
const [SKIP_MS, CALL_MS] = [115 * 60_000, 21]
const SETTLING_MS = 120_000

const UNWATCHED = { joins() {}, givesUp() {}, serves() {}, posts: async () => 200 }

/**
 * One run over months: nodes go away and return, and are started meanwhile, alone or in pairs, with
 * and without success. Clocks jump by years, and the whole cluster is switched off. At the end no
 * deleted record has returned, and no acknowledged one is lost.
 *
 * It keeps within what docs/reference/cluster.md promises: one clock is wrong at a time, for less
 * than two days, and nodes that are away run together for less than an hour.
 */
export async function runAbsenceSeed(seed: number): Promise<RecordWorld> {
  const run = new AbsenceRun(seed)
  await run.settle()
  for (let step = 0; step < STEPS && run.sim.violation === undefined; step++) await run.act()
  await run.finish()
  return run.sim
}

class AbsenceRun {
  readonly sim: RecordWorld
  private readonly machines: readonly Machine[]
  /** The machines that are cut off from all others, whether they run or not. */
  private readonly away = new Set<Machine>()
  /** Each key is written once, and deleted once at most. */
  private readonly fates = new Map<string, 'unknown' | 'written' | 'deleted'>()

  constructor(seed: number) {
    this.sim = new RecordWorld(seed)
    this.machines = Array.from({ length: 2 + randomBelow(this.sim.random, 3) }, (_, i) => {
      return { id: `n${i}`, disk: new SimDisk(), skewMs: 0 }
    })
  }

  async act(): Promise<void> {
    const { sim } = this
    const machine = sim.pick(this.machines)
    for (let writes = randomBelow(sim.random, 4); writes > 0; writes--) await this.write()
    const chance = sim.random()
    if (chance < 0.2) return this.live(sim.pick([3, 12, 20, 33]))
    if (chance < 0.25) return this.switchOff(sim.pick([3, 20, 40]))
    if (chance < 0.45) return this.jump(machine)
    if (!this.away.has(machine)) return this.present.length > 1 ? this.leave(machine) : undefined
    if (chance < 0.6) return this.failStart(machine)
    if (chance < 0.7) return this.visit()
    if (chance < 0.8) return this.start(machine)
    this.away.delete(machine)
    return this.settle()
  }

  async finish(): Promise<void> {
    const { sim } = this
    // One after the other or all at once: who meets whom first must not matter.
    for (const machine of this.away) {
      this.away.delete(machine)
      if (sim.random() < 0.5) await this.settle()
    }
    await this.settle()
    for (const { id, enforced, logger } of sim.members) {
      if (logger.entries.some(({ message }) => message.startsWith('dropped'))) sim.note('dropped')
      for (const [key, fate] of this.fates) {
        sim.check(fate !== 'written' || enforced.has(key), `${id} has lost ${key}`)
        sim.check(fate !== 'deleted' || !enforced.has(key), `${key} has returned on ${id}`)
      }
    }
  }

  /** Starts the machines that are not away, and waits until they agree. */
  async settle(): Promise<void> {
    const { sim } = this
    this.connect()
    const endMs = sim.world.nowMs + SETTLING_MS
    while (!this.isSettled() && sim.world.nowMs < endMs) {
      for (const machine of this.present) this.start(machine)
      await sim.run(500)
    }
    sim.check(this.isSettled(), 'the nodes do not come to agree')
    // Gossip brings the last digests.
    await sim.run(2_500)
  }

  private get present(): Machine[] {
    return this.machines.filter((machine) => !this.away.has(machine))
  }

  private isSettled(): boolean {
    const { present } = this
    const states = present.map(({ id }) => {
      const node = this.sim.nodes.get(id)
      if (node?.state !== 'serving') return undefined
      const sees = (other: Machine) => node.process.table.node(other.id)?.status === 'reachable'
      return present.every(sees) ? [...node.enforced].sort().join() : undefined
    })
    return states.every((state) => state !== undefined && state === states[0])
  }

  /** Writes or deletes a record on any node that serves, also on one that is away. */
  private async write(node = this.sim.pick(this.sim.members)): Promise<void> {
    const { sim, fates } = this
    if (node?.state !== 'serving') return
    const held = [...node.enforced].filter((key) => fates.get(key) === 'written')
    const old = held.length > 0 && sim.random() < 0.45 ? sim.pick(held) : undefined
    const key = old ?? String(fates.size)
    const kind = KINDS[Number(key) % KINDS.length]
    const endMs = sim.random() < 0.4 ? sim.dateMs + LIFE_MS : undefined
    fates.set(key, 'unknown')
    const write = old ? node.records.delete(kind, key) : node.records.put(kind, key, {}, endMs)
    try {
      await this.until(write)
      fates.set(key, old ? 'deleted' : 'written')
    } catch (error) {
      if (!(error instanceof RecordError) || error.code !== 'wrong-clock') throw error
      sim.check(old === undefined && !kind.revokesAccess, `${node.id} refuses for its clock`)
      sim.note('refused for a clock')
    }
  }

  /** The node is cut off, crashes or stops, right after the last write. */
  private async leave(machine: Machine): Promise<void> {
    const chance = this.sim.random()
    if (chance < 0.7) await this.end(machine)
    this.away.add(machine)
    this.connect()
  }

  /** The node reads and rewrites its disk, and then finds a port taken. */
  private async failStart(machine: Machine): Promise<void> {
    await this.end(machine)
    const node = new SimNode(this.sim, machine, UNWATCHED)
    await this.until(node.records.load())
    node.isOver = true
    this.sim.note('failed start')
  }

  /** The machines that are away run together for a moment. */
  private async visit(): Promise<void> {
    const { sim, away } = this
    this.connect([[...away], this.present])
    for (const machine of away) this.start(machine)
    await sim.run(15_000)
    for (const { id } of away) await this.write(sim.nodes.get(id))
    for (const machine of away) await this.end(machine)
    this.connect()
    if (away.size > 1) sim.note('met while away')
  }

  /** A clock is wrong for a while: from a start on, or while the node runs. */
  private async jump(machine: Machine): Promise<void> {
    const { sim } = this
    const restart = async () => {
      if (sim.random() < 0.5) await this.end(machine)
      this.start(machine)
      await sim.run(sim.pick([1_000, 12_000]))
    }
    machine.skewMs = sim.pick([2 * YEAR_MS, -2 * YEAR_MS, 60 * DAY_MS, -600_000])
    await restart()
    for (let writes = 0; writes < 2; writes++) await this.write(sim.nodes.get(machine.id))
    if (sim.random() < 0.2) await this.live(1)
    await this.write()
    machine.skewMs = 0
    await restart()
    await this.settle()
  }

  private async switchOff(days: number): Promise<void> {
    for (const machine of this.machines) await this.end(machine)
    this.sim.skipTime(days * DAY_MS)
    await this.settle()
    // It is a cluster again once it has run for an hour.
    await this.live(0.3)
  }

  private async live(days: number): Promise<void> {
    const { sim } = this
    for (let livedMs = 0; livedMs < days * DAY_MS; livedMs += SKIP_MS) {
      sim.skipTime(SKIP_MS)
      await sim.run(CALL_MS)
    }
    await sim.run(6_000)
  }

  private start(machine: Machine): void {
    const { sim } = this
    if (sim.nodes.has(machine.id)) return
    const join = this.machines.map(({ id }) => sim.world.getAddress(id))
    void new SimNode(sim, machine, UNWATCHED).start(join)
  }

  private async end({ id }: Machine): Promise<void> {
    const node = this.sim.nodes.get(id)
    if (node?.state !== 'serving' || this.sim.random() < 0.5) return node?.end()
    await this.until(node.records.close())
    await this.until(node.leave())
  }

  private connect(groups = [this.present, ...Array.from(this.away, (one) => [one])]): void {
    const ids = groups.map((group) => group.map(({ id }) => id))
    this.sim.healNetwork()
    for (const one of ids) for (const other of ids) if (one !== other) this.sim.silence(one, other)
  }

  /** Lets virtual time pass until the promise has settled. */
  private async until<Result>(promise: Promise<Result>): Promise<Result> {
    const state = { isOver: false }
    const ended = () => void (state.isOver = true)
    promise.then(ended, ended)
    while (!state.isOver) await this.sim.run(50)
    return promise
  }
}
