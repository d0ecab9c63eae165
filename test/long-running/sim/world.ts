import { DEFAULT_GOSSIP_CONFIG, type GossipConfig } from '#core/gossip/config.ts'
import { assert } from '#std/assert.ts'
import { seededRandom, type Random } from '#std/prng.ts'
import { Violation, type Checker, type CheckerFactory } from './checker.ts'
import { EventQueue } from './event-queue.ts'
import { Network } from './network.ts'
import { SimProcess, type Joiner, type Step } from './sim-process.ts'
import { TraceHash } from './trace-hash.ts'

export interface WorldOptions {
  readonly seed: number
  readonly config?: Partial<GossipConfig>
  readonly checkers?: readonly CheckerFactory[]
  /** The maximum packet size of the links. */
  readonly mtuBytes?: number
}

/** The wall clock at the start of virtual time. */
const EPOCH_MS = 1_700_000_000_000
/** How long a process takes to end after it yielded its id. */
const YIELDED_MS = 1_000

/**
 * A cluster in virtual time. It depends only on the seed and the calls: the same calls with the
 * same seed give the same trace.
 *
 *     chaos or a scenario ──calls──▶ World ──▶ processes ⇄ network
 *                                      └── every step ──▶ checkers, trace hash
 */
export class World {
  readonly queue = new EventQueue()
  readonly network: Network
  readonly trace = new TraceHash()
  /** The running processes by name: the node id, or `id+x` for a second process with that id. */
  readonly processes = new Map<string, SimProcess>()
  /** Processes that crashed or left, in order. */
  readonly endings: { readonly process: SimProcess; readonly at: number }[] = []
  private readonly options: WorldOptions
  private readonly checkers: readonly Checker[]
  private readonly addresses = new Map<string, string>()
  private streams = 0
  private starts = 0

  constructor(options: WorldOptions) {
    this.options = options
    const watch = {
      sent: (from: string, to: string, bytes: Uint8Array) => {
        this.trace.message(bytes)
        for (const checker of this.checkers) checker.sent?.(from, to, bytes)
      },
      delivered: (from: string, to: string, bytes: Uint8Array) => {
        for (const checker of this.checkers) checker.delivered?.(from, to, bytes)
      },
      streamed: (_from: string, _to: string, bytes: Uint8Array) => this.trace.message(bytes),
    }
    const mtuBytes = options.mtuBytes ?? DEFAULT_GOSSIP_CONFIG.packetBytesMax
    this.network = new Network(this.queue, this.random(), watch, mtuBytes)
    this.checkers = (options.checkers ?? []).map((make) => make(this))
  }

  get nowMs(): number {
    return this.queue.nowMs
  }

  /** The configuration of all processes, without the address. */
  get config(): Omit<GossipConfig, 'address' | 'generation' | 'join'> {
    return { ...DEFAULT_GOSSIP_CONFIG, ...this.options.config }
  }

  /** A new random generator that depends on the seed. */
  random(): Random {
    this.streams += 1
    return seededRandom(Math.imul(this.options.seed, 0x9e3779b1) + this.streams * 0x632be5ab)
  }

  getAddress(id: string): string {
    const known = this.addresses.get(id)
    if (known !== undefined) return known
    const index = this.addresses.size + 1
    const address = `10.0.${index >> 8}.${index & 0xff}:8003`
    this.addresses.set(id, address)
    return address
  }

  /** Starts a process. Join addresses are names of processes, or `all`. */
  start(
    name: string,
    join: readonly string[] = ['all'],
    clockSkewMs = 0,
    joiner?: Joiner,
  ): SimProcess {
    assert(!this.processes.has(name), `${name} runs already`)
    this.starts += 1
    const config: GossipConfig = {
      ...this.config,
      address: this.getAddress(name),
      generation: EPOCH_MS + Math.floor(this.nowMs) + this.starts + clockSkewMs,
      join,
    }
    const { queue, network } = this
    const watch = {
      before: (process: SimProcess) => this.before(process),
      after: (step: Step) => this.after(step),
    }
    const resolve = (joinAddress: string) => this.resolve(joinAddress)
    const process: SimProcess = new SimProcess({
      name,
      id: name.replace(/\+.*/, ''),
      config,
      random: this.random(),
      queue,
      network,
      watch,
      resolve,
      joiner,
      // A server then shuts down and announces its leave.
      yielded: () => {
        queue.schedule(YIELDED_MS, () => process.ended || this.end(name))
      },
    })
    this.processes.set(name, process)
    this.after({ process, cause: 'local', events: [] })
    return process
  }

  process(id: string): SimProcess {
    const process = this.processes.get(id)
    assert(process !== undefined, `${id} does not run`)
    return process
  }

  /** Ends a process without a notice: after SIGKILL, or after it left. */
  end(id: string): void {
    const process = this.process(id)
    process.end()
    this.processes.delete(id)
    this.endings.push({ process, at: this.nowMs })
  }

  /** Partitions the network into groups. */
  partition(...groups: readonly (readonly string[])[]): void {
    for (const from of groups) {
      for (const to of groups) if (from !== to) this.silence(from, to)
    }
  }

  /** Blocks one direction. */
  silence(from: readonly string[], to: readonly string[]): void {
    for (const sender of from) {
      for (const receiver of to) {
        this.network.block(this.getAddress(sender), this.getAddress(receiver))
      }
    }
  }

  run(durationMs: number, isDone?: () => boolean): void {
    this.queue.runUntil(this.nowMs + durationMs, isDone)
  }

  fail(checker: string, message: string): never {
    throw new Violation(checker, this.nowMs, message)
  }

  private resolve(joinAddress: string): readonly string[] {
    if (joinAddress === 'all') return [...this.addresses.values()]
    return [this.getAddress(joinAddress)]
  }

  private before(process: SimProcess): void {
    for (const checker of this.checkers) checker.before?.({ process })
  }

  private after(step: Step): void {
    this.trace.number(this.nowMs)
    this.trace.text(step.process.name)
    for (const event of step.events) this.trace.text(`${event.type} ${event.id}`)
    for (const checker of this.checkers) checker.after?.(step)
  }
}
