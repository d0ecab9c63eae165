import { hasAnnounced } from '#core/routing-table/node.ts'
import { parseProbeResponse, buildProbeRequest, type ProbeResponse } from '#core/gossip/probe.ts'
import { NodeCallError } from '#server/cluster/rpc/node-calls.ts'
import { describeError } from '#std/errors.ts'
import { type Random, randomBelow } from '#std/prng.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { World } from '../world.ts'
import type { SimDisk } from './sim-disk.ts'
import type { SimNode } from './sim-node.ts'

const EPOCH_MS = 1_700_000_000_000
const CALL_TIMEOUT_MS = 2_000
const SURVEY_TIMEOUT_MS = 5_000

/** A machine: its disk and its wrong clock outlive its processes. */
export interface Machine {
  readonly id: string
  readonly disk: SimDisk | undefined
  skewMs: number
}

/** A World whose processes are nodes: adds timers, calls and promises in virtual time. */
export class RecordWorld {
  readonly world: World
  readonly random: Random
  /** The running processes, also those that still read their disks. */
  readonly nodes = new Map<string, SimNode>()
  /** How many calls of each name were made. */
  readonly callCounts = new Map<string, number>()
  /** Names of calls that fail, while gossip goes on. */
  readonly failingCalls = new Set<string>()
  /** How often the run got to each situation that its checks are about. */
  readonly reached = new Map<string, number>()
  /** The first one. */
  violation: string | undefined
  /** Grows with each change of the network. */
  networkVersion = 0
  isPartitioned = false
  /** Time that has passed for dates and for records, and that gossip was spared. */
  skippedMs = 0
  /** What waits for the next `skipTime`. */
  private readonly sleepers = new Set<() => void>()
  /** Whether a promise may have been resolved whose code has not run yet. */
  private isDue = false

  constructor(seed: number) {
    this.world = new World({ seed })
    this.random = this.world.random()
  }

  /** The processes whose gossip ports are open. */
  get members(): SimNode[] {
    return [...this.nodes.values()].filter(({ state }) => state !== 'loading')
  }

  /** The true time. */
  get dateMs(): number {
    return EPOCH_MS + Math.floor(this.world.nowMs) + this.skippedMs
  }

  /** Lets virtual time pass. Code that waits for a promise runs before the next event. */
  async run(durationMs: number): Promise<void> {
    const { queue } = this.world
    const untilMs = queue.nowMs + durationMs
    do {
      await new Promise(setImmediate)
      this.isDue = false
      queue.runUntil(untilMs, () => this.isDue)
    } while (this.isDue)
  }

  /** Lets time pass at once for dates and for those with `skippingTimers`. */
  skipTime(durationMs: number): void {
    this.skippedMs += durationMs
    for (const wake of this.sleepers) wake()
  }

  /** Timers for which skipped time is running time. */
  skippingTimers(timers: Timers, isOver: () => boolean): Timers {
    const wait = async (delayMs: number) =>
      new Promise<void>((done) => {
        const wake = () => {
          this.sleepers.delete(wake)
          cancel()
          if (!isOver()) done()
        }
        const cancel = timers.after(delayMs, wake)
        this.sleepers.add(wake)
      })
    return { ...timers, nowMs: () => timers.nowMs() + this.skippedMs, wait }
  }

  /** Code was called that goes on in a promise. */
  wake(): void {
    this.isDue = true
  }

  /** The timers of a process. None fires once it has ended. */
  timersOf(machine: Pick<Machine, 'skewMs'>, isOver: () => boolean): Timers {
    const { world } = this
    const after: Timers['after'] = (delayMs, run) => {
      let isCancelled = false
      world.queue.schedule(delayMs, () => {
        if (isCancelled || isOver()) return
        this.wake()
        run()
      })
      return () => void (isCancelled = true)
    }
    const every: Timers['every'] = (intervalMs, run) => {
      const fire = (): void => {
        cancel = after(intervalMs, fire)
        run()
      }
      let cancel = after(intervalMs, fire)
      return () => cancel()
    }
    const wallClockMs = () => this.dateMs + machine.skewMs
    const wait = async (delayMs: number) => new Promise<void>((done) => void after(delayMs, done))
    return { nowMs: () => world.nowMs, wallClockMs, after, every, wait }
  }

  silence(from: readonly string[], to: readonly string[]): void {
    this.networkVersion += 1
    this.isPartitioned = true
    this.world.silence(from, to)
  }

  healNetwork(): void {
    this.networkVersion += 1
    this.isPartitioned = false
    this.world.network.heal()
  }

  /** Whether calls between two processes arrive. */
  areConnected(one: SimNode, other: SimNode): boolean {
    return !one.isOver && !other.isOver && !this.isCut(one.address, other.address)
  }

  /** Rejects like NodeCalls. */
  async call(
    from: SimNode,
    { to, name, body }: { to: string; name: string; body: unknown },
    timeoutMs = CALL_TIMEOUT_MS,
  ): Promise<never> {
    const known = from.process.table.node(to)
    if (known?.status !== 'reachable') throw new NodeCallError('unknown-node', 'unreachable')
    if (!hasAnnounced(known)) throw new NodeCallError('unsupported', 'takes no calls')
    if (this.failingCalls.has(name)) throw new NodeCallError('lost', 'connection reset')
    this.callCounts.set(name, (this.callCounts.get(name) ?? 0) + 1)
    const sent = JSON.stringify(body)
    const response = await this.exchange(from, known.gossipAddress, timeoutMs, async (callee) => {
      try {
        return JSON.stringify({ result: await callee.respond(name, JSON.parse(sent), from.id) })
      } catch (error) {
        return JSON.stringify({ error: describeError(error) })
      }
    })
    if (response === 'refused') throw new NodeCallError('lost', 'connection refused')
    if (response === 'silent') throw new NodeCallError('timeout', 'no response in time')
    const { result, error } = JSON.parse(response) as { result: never; error?: string }
    if (error !== undefined) throw new NodeCallError('failed', error)
    return result
  }

  async survey(from: SimNode, address: string): Promise<ProbeResponse | 'refused' | 'silent'> {
    return this.exchange(from, address, SURVEY_TIMEOUT_MS, async ({ process }) => {
      const answer = await new Promise<Uint8Array>((done) =>
        process.stream(buildProbeRequest(), done),
      )
      return parseProbeResponse(answer) ?? 'silent'
    })
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[randomBelow(this.random, items.length)] as Item
  }

  note(situation: string): void {
    this.reached.set(situation, (this.reached.get(situation) ?? 0) + 1)
  }

  check(holds: boolean, otherwise: string): void {
    if (!holds) this.violation ??= `at ${this.world.nowMs.toFixed(0)} ms: ${otherwise}`
  }

  private isCut(one: string, other: string): boolean {
    const { network } = this.world
    return network.isBlocked(one, other) || network.isBlocked(other, one)
  }

  /** A question and its response on a stream. Either may be lost. */
  private async exchange<Response>(
    from: SimNode,
    address: string,
    timeoutMs: number,
    respond: (callee: SimNode) => Promise<Response>,
  ): Promise<Response | 'refused' | 'silent'> {
    return new Promise((resolve) => {
      const cancel = from.timers.after(timeoutMs, () => resolve('silent'))
      const ask = async (): Promise<void> => {
        if (this.isCut(from.address, address)) return
        const callee = this.members.find((node) => node.address === address)
        if (callee === undefined) return resolve('refused')
        // The system closes the connections of a process that ends.
        const response = await Promise.race([respond(callee), callee.ended])
        await from.timers.wait(10 * this.random())
        if (this.isCut(from.address, address)) return
        cancel()
        resolve(response === undefined || callee.isOver ? 'silent' : response)
      }
      from.timers.after(10 * this.random(), () => void ask())
    })
  }
}
