import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { endpointKey } from '#core/routing-table/node.ts'
import type { GossipConfig } from '#core/gossip/config.ts'
import type { MembershipEvent } from '#core/gossip/events.ts'
import { Gossiper } from '#core/gossip/gossiper.ts'
import { unreachable } from '#std/assert.ts'
import type { Random } from '#std/prng.ts'
import type { EventQueue } from './event-queue.ts'
import type { Network, Receiver } from './network.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'

/** The cause of a step. */
export type Cause = 'tick' | 'packet' | 'stream' | 'contact' | 'local' | 'leave'

/** One call of production code, and the resulting events. */
export interface Step {
  readonly process: SimProcess
  readonly cause: Cause
  readonly events: readonly MembershipEvent[]
}

export interface ProcessWatch {
  before(process: SimProcess): void
  after(step: Step): void
}

/** The code of a server that joins the cluster, where a simulation runs that too. */
export interface Joiner {
  lookUp(joinAddress: string): void
  /** Hears of an event after the routing table. */
  event(event: MembershipEvent): void
}

export interface ProcessOptions {
  /** Its name in the simulation: its id, except for a second process with that id. */
  readonly name: string
  readonly id: string
  readonly config: GossipConfig
  readonly random: Random
  readonly queue: EventQueue
  readonly network: Network
  readonly watch: ProcessWatch
  /** The current addresses of a join address. */
  readonly resolve: (joinAddress: string) => readonly string[]
  /** Called when it left because an older process has its id. */
  readonly yielded: () => void
  /** It contacts the join addresses, and decides when the process begins alone. */
  readonly joiner?: Joiner | undefined
}

/** The number of packets that the kernel buffers for a suspended process. */
const INBOX_MAX = 200
/**
 * After this time without an answer, a process begins alone, like a server whose join list contains
 * only itself.
 */
const BEGIN_ALONE_MS = 1_000

/**
 * One server process: the production Gossiper and ClusterTable on a virtual clock and network. It
 * can be suspended (packets are buffered and delivered before the late tick), its clock can jump,
 * and it can end.
 */
export class SimProcess implements Receiver {
  readonly name: string
  readonly id: string
  readonly address: string
  readonly gossiper: Gossiper
  readonly table: ClusterTable
  /** The upstreams that are connected to this node. */
  readonly connected = new Map<string, number>()
  readonly startedAt: number
  /** The time since which it ran without a suspension or a jump of its clock. */
  awakeSince: number
  private readonly options: ProcessOptions
  private readonly inbox: (() => void)[] = []
  private clockOffsetMs = 0
  private isPaused = false
  private isOver = false
  private scheduled = -1
  private events: MembershipEvent[] = []

  constructor(options: ProcessOptions) {
    const { name, id, config, random, queue, network, joiner } = options
    this.options = options
    this.name = name
    this.id = id
    this.address = config.address
    this.startedAt = queue.nowMs
    this.awakeSince = queue.nowMs
    this.table = new ClusterTable(id, { random, getInFlightCount: () => 0 })
    this.gossiper = new Gossiper(
      {
        id,
        config,
        random,
        host: {
          send: (address, packet) => network.send(this.address, address, packet),
          requestSync: (address, message) => network.stream(this.address, address, message),
          resolve: (joinAddress) =>
            joiner === undefined ? this.resolveSoon(joinAddress) : joiner.lookUp(joinAddress),
          event: (event) => {
            this.take(event)
            joiner?.event(event)
          },
        },
      },
      this.nowMs,
    )
    network.attach(this.address, this)
    if (joiner === undefined) queue.schedule(BEGIN_ALONE_MS, () => this.gossiper.bootstrap())
    this.schedule()
  }

  get nowMs(): number {
    return this.options.queue.nowMs + this.clockOffsetMs
  }

  get paused(): boolean {
    return this.isPaused
  }

  get ended(): boolean {
    return this.isOver
  }

  /** Whether it has its id. */
  get isClaimed(): boolean {
    return this.gossiper.cluster.self.isClaimed
  }

  get hasLeft(): boolean {
    return this.gossiper.cluster.self.hasLeft
  }

  packet(from: string, bytes: Uint8Array): void {
    this.whenAwake(() => {
      this.act('packet', () => this.gossiper.receivePacket(from, bytes, this.nowMs))
    })
  }

  stream(bytes: Uint8Array, answer: (bytes: Uint8Array) => void): void {
    this.whenAwake(() => {
      this.act('stream', () => {
        const reply = this.gossiper.receiveSync(bytes, this.nowMs)
        if (reply !== undefined) answer(reply)
      })
    })
  }

  /** Upstreams connect to or disconnect from this node; 0 removes the endpoint. */
  setUpstreams(endpoint: string, count: number): void {
    if (count > 0) this.connected.set(endpoint, count)
    else this.connected.delete(endpoint)
    const key = endpointKey(asRouteKey(endpoint))
    this.act('local', () => {
      if (count > 0) {
        this.gossiper.upsertLocal(key, String(count))
        this.table.upsertKey(this.id, key, String(count), this.nowMs)
      } else {
        this.gossiper.deleteLocal(key)
        this.table.deleteKey(this.id, key, this.nowMs)
      }
    })
  }

  leave(): void {
    this.act('leave', () => this.gossiper.leave(this.nowMs))
  }

  pause(): void {
    this.isPaused = true
    this.scheduled = -1
  }

  resume(): void {
    if (!this.isPaused) return
    this.isPaused = false
    this.awakeSince = this.options.queue.nowMs
    for (const deliver of this.inbox.splice(0)) deliver()
    this.schedule()
  }

  /** Running timers are not affected, because they do not read the clock. */
  jumpClock(byMs: number): void {
    this.clockOffsetMs += byMs
    this.awakeSince = this.options.queue.nowMs
  }

  end(): void {
    this.isOver = true
    this.options.network.detach(this.address)
  }

  private act(cause: Cause, run: () => void): void {
    const { watch } = this.options
    watch.before(this)
    this.events = []
    run()
    watch.after({ process: this, cause, events: this.events })
    this.schedule()
  }

  private whenAwake(deliver: () => void): void {
    if (this.isOver) return
    if (!this.isPaused) deliver()
    else if (this.inbox.length < INBOX_MAX) this.inbox.push(deliver)
  }

  private resolveSoon(joinAddress: string): void {
    this.options.queue.schedule(1, () => {
      this.whenAwake(() => {
        const addresses = this.options.resolve(joinAddress)
        this.act('contact', () => this.gossiper.contact(addresses, this.nowMs))
      })
    })
  }

  /** Keeps one timer at the deadline. A timer for another time has no effect. */
  private schedule(): void {
    const at = this.gossiper.deadline - this.clockOffsetMs
    if (this.isPaused || this.isOver || Math.abs(at - this.scheduled) < 0.01) return
    this.scheduled = at
    this.options.queue.schedule(at - this.options.queue.nowMs, () => {
      if (this.isPaused || this.isOver || this.scheduled !== at) return
      this.scheduled = -1
      this.act('tick', () => this.gossiper.tick(this.nowMs))
    })
  }

  /** Applies an event like the server does. */
  private take(event: MembershipEvent): void {
    this.events.push(event)
    const { table, nowMs } = this
    switch (event.type) {
      case 'joined':
        return table.addNode(event.id, event.address, nowMs)
      case 'reachable':
        return table.markReachable(event.id)
      case 'unreachable':
        return table.markUnreachable(event.id, nowMs)
      case 'left':
        return table.markLeft(event.id, nowMs)
      case 'expired':
        return table.removeNode(event.id, nowMs)
      case 'upserted':
        return table.upsertKey(event.id, event.key, event.value, nowMs)
      case 'deleted':
        return table.deleteKey(event.id, event.key, nowMs)
      case 'reborn':
      case 'reflected':
      case 'claimed':
        return undefined
      case 'rival':
        return event.outcome === 'yields' ? this.options.yielded() : undefined
      default:
        return unreachable(event)
    }
  }
}
