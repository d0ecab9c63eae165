import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import type { Logger } from '../../log/logger.ts'
import { assert } from '../../std/assert.ts'
import { describeError } from '../../std/errors.ts'
import { WorkerProcess, type WorkerEnd, type WorkerProgram } from '../../workers/worker-process.ts'
import { WorkerSupervisor } from '../../workers/worker-supervisor.ts'
import type { CallHandlers } from '../rpc/call-handlers.ts'
import type { EventBus } from '../events/event-bus.ts'
import type { NodeLimits } from '../limits/node-limits.ts'
import type { PeerEvent } from '../membership/membership-events.ts'
import type { Announcer } from '../membership/membership.ts'
import type { SharedRecord } from '../records/record.ts'
import { ConnectionDispatch, type ConnectionTaker } from './connection-dispatch.ts'
import { MergedKeys } from './merged-keys.ts'
import { QuotaUse } from './quota-use.ts'
import { makeSocketFolder } from './socket-folder.ts'
import { NO_LOAD, WorkerGroup, type Worker } from './worker-group.ts'
import type { KeyChange, PrimaryMethods, TableChange, WorkerMethods } from './worker-messages.ts'
import { WorkerRoll } from './worker-roll.ts'

export interface WorkerPoolOptions {
  readonly count: number
  readonly program: WorkerProgram
  readonly logger: Logger
}

/** The parts of the primary process that its workers use. */
export interface PoolNode {
  readonly nodeId: string
  readonly ticketSecret: string
  readonly announcer: Announcer
  readonly events: Pick<EventBus, 'emit'>
  readonly limits: Pick<NodeLimits, 'ban'>
  readonly calls: Pick<CallHandlers, 'respond' | 'run'>
  /** The settings of a worker, as they are now. */
  readonly settings: () => object
  readonly records: () => readonly SharedRecord[]
  /** Another node asks for a reconciliation of gossip. */
  readonly syncAsked: (socket: Socket) => void
  /** Whether listeners have to go to other nodes. */
  readonly isLeaving: () => boolean
  /** How long a worker that is replaced may take. */
  readonly graceMs: () => number
}

/** How long a worker that was told to end may write its log and send its spans. */
const END_MS = 5_000

/** How long a worker may take to cut what is in flight, when the grace period is over. */
const CUT_MS = 2_000

/**
 * The workers of a node, as the primary process sees them: it starts and replaces them, gives them
 * connections, and keeps them informed.
 *
 *     clients, listeners, nodes ──▶ primary ─┬─ connections ──▶ worker ◀─┐
 *                                            └─ connections ──▶ worker ◀─┴─ relay sessions
 *
 * What the workers advertise is merged into what the node advertises.
 */
export class WorkerPool {
  /** Those that serve. */
  readonly workers = new WorkerGroup()
  private readonly options: WorkerPoolOptions
  private readonly dispatch = new ConnectionDispatch()
  private readonly supervisor: WorkerSupervisor
  private readonly peers = new PeerFacts()
  private readonly use = new QuotaUse()
  private readonly gossipStreams: Server
  private readonly roll: WorkerRoll
  private readonly processEnded: ((id: string) => void)[] = []
  private readonly processLeaving: (() => Promise<void>)[] = []
  private node: PoolNode | undefined
  private keys: MergedKeys | undefined
  private folder = ''
  private version = 0
  isEnding = false

  constructor(options: WorkerPoolOptions) {
    this.options = options
    this.supervisor = new WorkerSupervisor(options.logger)
    this.gossipStreams = createServer((socket) => this.node?.syncAsked(socket))
    this.roll = new WorkerRoll(this, options.logger)
  }

  get count(): number {
    return this.options.count
  }

  /** Resolves when workers die so often that another start would not help. */
  get failed(): Promise<Error> {
    return this.supervisor.failed
  }

  /** Takes a connection that this process accepted (limits/node-limits.ts). */
  get take(): ConnectionDispatch['accept'] {
    return this.dispatch.accept
  }

  /** Resolves when all workers serve; rejects when one cannot. */
  async start(node: PoolNode): Promise<void> {
    this.node = node
    this.keys = new MergedKeys(node.announcer)
    this.folder = await makeSocketFolder()
    await once(this.gossipStreams.listen(this.gossipPath), 'listening')
    await Promise.all(Array.from({ length: this.options.count }, async () => this.launch()))
  }

  /** Gossip reported a change of another node. */
  peerChanged(event: PeerEvent): void {
    this.peers.apply(event)
    this.workers.tell('tableChanged', [event])
  }

  /** Calls `ended` with the id of each worker that has ended. */
  onEnded(ended: (id: string) => void): void {
    this.processEnded.push(ended)
  }

  /** Calls `leaving` before a worker ends in order, and waits for it. */
  onLeaving(leaving: () => Promise<void>): void {
    this.processLeaving.push(leaving)
  }

  /**
   * Starts a worker with changed settings, and then replaces the others one by one with `replace`.
   * Rejects when the worker cannot begin: then nothing has changed.
   */
  async tryOut(settings: object): Promise<void> {
    // No worker has begun yet.
    if (this.node === undefined) return
    await this.launch({ settings, version: this.version + 1 })
    this.version += 1
  }

  /** Replaces the workers that began before the last `tryOut`. Resolves when that is done. */
  async replaceOld(): Promise<void> {
    await this.roll.run(() => this.version)
  }

  /** From now on a worker that ends is not replaced. */
  leave(): void {
    this.isEnding = true
    if (this.workers.isEmpty) this.dispatch.close()
  }

  /** Ends what is in flight, and what waits for a worker. A worker that does not is killed. */
  cut(): void {
    for (const { process } of this.workers.all()) {
      process.channel.ask('cut', null, CUT_MS).catch(() => process.kill())
    }
    this.dispatch.close()
  }

  /** Ends the workers. Resolves when they have ended. */
  async end(): Promise<void> {
    this.leave()
    this.workers.tell('end', null)
    const processes = Array.from(this.workers.all(), ({ process }) => process)
    await Promise.all(processes.map(async (process) => process.endedWithin(END_MS)))
    this.dispatch.close()
    this.gossipStreams.close()
    await rm(this.folder, { recursive: true, force: true })
  }

  private get gossipPath(): string {
    return join(this.folder, 'gossip')
  }

  /** Starts a worker. Rejects when it cannot begin; its process then ends. */
  async launch({
    settings = this.node?.settings(),
    version = this.version,
    isReplacement = false,
  } = {}): Promise<void> {
    const { node } = this
    assert(node !== undefined && settings !== undefined, 'the pool has started')
    const { program, logger } = this.options
    const id = randomBytes(8).toString('hex')
    const path = join(this.folder, id)
    const process = new WorkerProcess<WorkerMethods, PrimaryMethods>(
      program,
      this.methodsFor(id, node),
      (lines) => logger.writeLines(lines),
    )
    const { channel } = process
    const taker: ConnectionTaker = {
      take: (connection, socket) => channel.tell('take', connection, socket),
      roundTrip: async () => channel.roundTrip(),
    }
    const worker: Worker = {
      id,
      path,
      process,
      taker,
      version,
      isRetiring: false,
      load: NO_LOAD,
    }
    void process.ended.then((end) => this.ended(worker, end, isReplacement))
    const { nodeId, ticketSecret, records } = node
    try {
      const orders = { nodeId, ticketSecret, count: this.count, path, gossipPath: this.gossipPath }
      await channel.ask('begin', { ...orders, settings, isLeaving: node.isLeaving() })
    } catch (error) {
      process.kill()
      throw error
    }
    logger.info('worker started', { worker: id, pid: process.pid })
    // Nothing can change between these lines, and the worker reads them in this order.
    this.workers.tell('tableChanged', [{ type: 'worker', id, path }])
    channel.tell('tableChanged', [...this.tableFor()])
    channel.tell('recordsChanged', records())
    channel.tell('tenantsUsed', this.use.without(id, this.use.tenantIds))
    this.workers.add(worker)
    this.dispatch.add(taker)
  }

  /** Resolves when the worker has sent what it had to the others, and has ended. */
  async retire(worker: Worker): Promise<void> {
    const { taker, process } = worker
    const { channel } = process
    worker.isRetiring = true
    this.dispatch.leave(taker)
    // Its listeners must not find their places under the limits of a tenant taken.
    this.tellUse(worker.id, this.use.remove(worker.id))
    const graceMs = this.node?.graceMs() ?? 0
    try {
      await channel.ask('retire', graceMs, graceMs + END_MS)
      for (const leaving of this.processLeaving) await leaving()
      channel.tell('end', null)
    } catch {
      process.kill()
    }
    await process.endedWithin(END_MS)
  }

  /** The use of these tenants has changed in one worker: the others hear of it. */
  private tellUse(workerId: string, tenantIds: readonly string[]): void {
    if (tenantIds.length === 0) return
    for (const { id, process } of this.workers.all()) {
      if (id !== workerId) process.channel.tell('tenantsUsed', this.use.without(id, tenantIds))
    }
  }

  private methodsFor(id: string, node: PoolNode): PrimaryMethods {
    const { events, limits, calls } = node
    const act = (change: (worker: Worker) => void): void => {
      const worker = this.workers.get(id)
      if (worker !== undefined) change(worker)
    }
    return {
      taken: (connection) => act(({ taker }) => this.dispatch.taken(taker, connection)),
      moved: (connection) => act(({ taker }) => this.dispatch.moved(taker, connection)),
      ended: (connections) => act(({ taker }) => this.dispatch.ended(taker, connections)),
      keysChanged: (changes) => {
        this.keys?.change(id, changes)
        const news = changes.map((change) => tableChangeOf(id, change))
        this.workers.tell('tableChanged', news, id)
      },
      happened: (event) => void events.emit(event),
      banned: (ban) => {
        limits.ban(ban.port, ban.address)
        // Only workers see the clients that proxies name.
        this.workers.tell('banned', ban, id)
      },
      loaded: (load) =>
        act((worker) => {
          worker.load = load
          void this.dispatch.recover(worker.taker)
        }),
      tenantsUsed: (usage) =>
        act((worker) => {
          if (!worker.isRetiring) this.tellUse(id, this.use.change(id, usage))
        }),
      listenersAsked: (listeners) => this.workers.tell('listenersAsked', listeners, id),
      call: async ({ name, body }) => calls.run(name, body, { nodeId: node.nodeId }),
      nodeCalled: async ({ call, body }) => calls.respond(call, body),
    }
  }

  /** `isReplacement`: it began because another one had died, and is tried again until it serves. */
  private ended({ id, taker, isRetiring }: Worker, end: WorkerEnd, isReplacement: boolean): void {
    const { logger } = this.options
    const hasServed = this.workers.remove(id)
    if (hasServed) {
      this.dispatch.remove(taker)
      this.keys?.remove(id)
      this.tellUse(id, this.use.remove(id))
      this.workers.tell('tableChanged', [{ type: 'expired', id }])
      for (const ended of this.processEnded) ended(id)
    }
    if (this.isEnding && this.workers.isEmpty) this.dispatch.close()
    // One that cannot begin at the start, or with new settings, would not begin a moment later.
    if (this.isEnding || isRetiring || (!hasServed && !isReplacement)) return
    this.supervisor.died(id, end, () => {
      if (this.isEnding) return
      this.launch({ isReplacement: true }).catch((error: unknown) => {
        logger.error('worker cannot begin', { reason: describeError(error) })
      })
    })
  }

  /** What a worker has to know that begins now. */
  private *tableFor(): Generator<TableChange> {
    yield* this.peers.events()
    for (const { id, path } of this.workers.all()) yield { type: 'worker', id, path }
    yield* this.keys?.tableChanges() ?? []
  }
}

function tableChangeOf(id: string, { key, value }: KeyChange): TableChange {
  return value === undefined ? { type: 'deleted', id, key } : { type: 'upserted', id, key, value }
}

interface Peer {
  readonly address: string
  status: 'reachable' | 'unreachable' | 'left'
  readonly keys: Map<string, string>
}

/** What gossip has told of the other nodes, for the routing table of a worker that begins. */
class PeerFacts {
  private readonly peers = new Map<string, Peer>()

  apply(event: PeerEvent): void {
    const { id } = event
    if (event.type === 'expired') return void this.peers.delete(id)
    if (event.type === 'joined') {
      this.peers.set(id, { address: event.address, status: 'reachable', keys: new Map() })
      return
    }
    const peer = this.peers.get(id)
    if (peer === undefined) return
    if (event.type === 'upserted') peer.keys.set(event.key, event.value)
    else if (event.type === 'deleted') peer.keys.delete(event.key)
    else peer.status = event.type
  }

  /** The events that lead to the present state. */
  *events(): Generator<PeerEvent> {
    for (const [id, { address, status, keys }] of this.peers) {
      yield { type: 'joined', id, address }
      for (const [key, value] of keys) yield { type: 'upserted', id, key, value }
      if (status !== 'reachable') yield { type: status, id }
    }
  }
}
