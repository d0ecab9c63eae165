import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import type { Logger } from '#io/log/logger.ts'
import { assert } from '#std/assert.ts'
import { describeError } from '#std/errors.ts'
import { warnAboutPipes } from '#io/workers/warn-about-pipes.ts'
import { WorkerProcess, type WorkerExit, type WorkerProgram } from '#io/workers/worker-process.ts'
import { WorkerSupervisor } from '#io/workers/worker-supervisor.ts'
import type { CallHandlers } from '../../cluster/rpc/call-handlers.ts'
import type { EventBus } from '../../base/events/event-bus.ts'
import type { NodeLimits } from '../../ingress/limits/node-limits.ts'
import type { PeerEvent } from '../../cluster/membership/membership-events.ts'
import type { Announcer } from '../../cluster/membership/membership.ts'
import type { SharedRecord } from '../../state/records/store/record.ts'
import { ConnectionDispatcher, type ConnectionReceiver } from './connection-dispatcher.ts'
import { MergedKeys } from './merged-keys.ts'
import { QuotaUsage } from './quota-usage.ts'
import { createSocketDir } from './socket-dir.ts'
import { NO_LOAD, WorkerGroup, type Worker } from './worker-group.ts'
import {
  WIRE_NAMES,
  type KeyChange,
  type PrimaryMethods,
  type TableChange,
  type WorkerMethods,
} from './worker-messages.ts'
import { RollingRestart } from './rolling-restart.ts'

export interface WorkerPoolOptions {
  readonly count: number
  readonly program: WorkerProgram
  readonly logger: Logger
}

/** The components of the primary process that the worker pool depends on. */
export interface WorkerPoolDeps {
  readonly nodeId: string
  readonly ticketSecret: string
  readonly announcer: Announcer
  readonly events: Pick<EventBus, 'emit'>
  readonly limits: Pick<NodeLimits, 'ban'>
  readonly calls: Pick<CallHandlers, 'respond' | 'run'>
  /** Returns the current worker settings. */
  readonly settings: () => object
  readonly records: () => readonly SharedRecord[]
  /** Handles a gossip sync stream opened by another node. */
  readonly onSyncStream: (socket: Socket) => void
  /**
   * Returns whether the node is draining, in which case listeners must reconnect to other nodes.
   */
  readonly isDraining: () => boolean
  /** Returns the grace period for a worker that is being replaced. */
  readonly graceMs: () => number
}

/** How long an exiting worker may take to flush its log and spans. */
const EXIT_TIMEOUT_MS = 5_000

/** How long a worker may take to abort in-flight traffic once the grace period has expired. */
const ABORT_TIMEOUT_MS = 2_000

/**
 * Manages a node's workers from the primary process. Starts and replaces them, hands them
 * connections, and keeps their state in sync.
 *
 *     clients, listeners, nodes ──▶ primary ─┬─ connections ──▶ worker ◀─┐
 *                                            └─ connections ──▶ worker ◀─┴─ relay sessions
 *
 * The gossip keys that the workers advertise are merged into the node's keys.
 */
export class WorkerPool {
  /** The running workers. */
  readonly workers = new WorkerGroup()
  private readonly options: WorkerPoolOptions
  readonly dispatcher = new ConnectionDispatcher()
  private readonly supervisor: WorkerSupervisor
  private readonly peerSnapshot = new PeerSnapshot()
  private readonly quotaUsage = new QuotaUsage()
  private readonly gossipServer: Server
  private readonly rollingRestart: RollingRestart
  private readonly exitCallbacks: ((id: string) => void)[] = []
  private readonly retireCallbacks: (() => Promise<void>)[] = []
  private readonly createdAtMs = performance.now()
  private node: WorkerPoolDeps | undefined
  private mergedKeys: MergedKeys | undefined
  private socketDir = ''
  private version = 0
  isShuttingDown = false

  constructor(options: WorkerPoolOptions) {
    this.options = options
    this.supervisor = new WorkerSupervisor(options.logger)
    this.gossipServer = createServer((socket) => this.node?.onSyncStream(socket))
    this.rollingRestart = new RollingRestart(this, options.logger)
  }

  get count(): number {
    return this.options.count
  }

  /** Resolves when the workers are crash-looping and the pool stops restarting them. */
  get failed(): Promise<Error> {
    return this.supervisor.failed
  }

  /** The callback that hands an accepted connection to a worker (see limits/node-limits.ts). */
  get take(): ConnectionDispatcher['accept'] {
    return this.dispatcher.accept
  }

  /** Starts all workers. Resolves when they are ready, and rejects if any fails to start. */
  async start(node: WorkerPoolDeps): Promise<void> {
    this.node = node
    this.mergedKeys = new MergedKeys(node.announcer)
    this.socketDir = await createSocketDir()
    await once(this.gossipServer.listen(this.gossipPath), 'listening')
    const launches = Array.from({ length: this.options.count }, async () => this.launch())
    warnAboutPipes(this.options.logger, this.createdAtMs)
    await Promise.all(launches)
  }

  /** Forwards a gossip event about another node to the workers. */
  onPeerChanged(event: PeerEvent): void {
    this.peerSnapshot.apply(event)
    this.workers.notify('tableChanged', [event])
  }

  /** Registers a callback that is called with the id of each worker that exits. */
  onWorkerExit(callback: (id: string) => void): void {
    this.exitCallbacks.push(callback)
  }

  /** Registers a callback that is awaited before a retiring worker exits. */
  onWorkerRetire(callback: () => Promise<void>): void {
    this.retireCallbacks.push(callback)
  }

  /**
   * Starts one worker with the new settings as a canary. The caller then replaces the remaining
   * workers with `replaceOutdatedWorkers`. If the canary fails to start, rejects and changes
   * nothing.
   */
  async startCanary(settings: object): Promise<void> {
    // The pool has not been started yet.
    if (this.node === undefined) return
    await this.launch({ settings, version: this.version + 1 })
    this.version += 1
  }

  /** Performs a rolling restart of the workers that were started before the latest canary. */
  async replaceOutdatedWorkers(): Promise<void> {
    await this.rollingRestart.run(() => this.version)
  }

  /** Begins shutdown: workers that exit are no longer restarted. */
  beginShutdown(): void {
    this.isShuttingDown = true
    if (this.workers.isEmpty) this.dispatcher.close()
  }

  /**
   * Aborts in-flight traffic and closes queued connections. Kills any worker that does not respond
   * within ABORT_TIMEOUT_MS.
   */
  abort(): void {
    for (const { process } of this.workers.all()) {
      process.channel.request('abort', undefined, ABORT_TIMEOUT_MS).catch(() => process.kill())
    }
    this.dispatcher.close()
  }

  /** Stops all workers and waits for them to exit. */
  async end(): Promise<void> {
    this.beginShutdown()
    this.workers.notify('end', null)
    const processes = Array.from(this.workers.all(), ({ process }) => process)
    await Promise.all(processes.map(async (process) => process.waitForExit(EXIT_TIMEOUT_MS)))
    this.dispatcher.close()
    this.gossipServer.close()
    await rm(this.socketDir, { recursive: true, force: true })
  }

  private get gossipPath(): string {
    return join(this.socketDir, 'gossip')
  }

  /** Starts a worker. If it fails to initialize, kills its process and rejects. */
  async launch({
    settings = this.node?.settings(),
    version = this.version,
    isReplacement = false,
  } = {}): Promise<void> {
    const { node } = this
    assert(node !== undefined && settings !== undefined, 'the pool must already be started')
    const { program, logger } = this.options
    const id = randomBytes(8).toString('hex')
    const path = join(this.socketDir, id)
    const process = new WorkerProcess<WorkerMethods, PrimaryMethods>(
      program,
      this.buildIpcMethods(id, node),
      (lines) => logger.writeLines(lines),
      WIRE_NAMES,
    )
    const { channel } = process
    const receiver: ConnectionReceiver = {
      take: (connection, socket) => channel.notify('take', connection, socket),
      roundTrip: async () => channel.roundTrip(),
    }
    const worker: Worker = {
      id,
      path,
      process,
      receiver,
      version,
      isRetiring: false,
      load: NO_LOAD,
    }
    void process.exited.then((exit) => this.handleExit(worker, exit, isReplacement))
    const { nodeId, ticketSecret, records } = node
    try {
      const options = { nodeId, ticketSecret, count: this.count, path, gossipPath: this.gossipPath }
      await channel.request('begin', { ...options, settings, isLeaving: node.isDraining() })
    } catch (error) {
      process.kill()
      throw error
    }
    logger.info('worker started', { worker: id, pid: process.pid })
    // Send the initial state and register the worker without awaiting in between. No update can
    // then be missed, and the worker receives the messages in this order.
    this.workers.notify('tableChanged', [{ type: 'worker', id, path }])
    channel.notify('tableChanged', [...this.initialTableChanges()])
    channel.notify('recordsChanged', records())
    channel.notify('tenantsUsed', this.quotaUsage.sumExcluding(id, this.quotaUsage.tenantIds))
    this.workers.add(worker)
    this.dispatcher.add(receiver)
  }

  /**
   * Drains a worker and waits for it to exit. Its clients and listeners reconnect to the other
   * workers.
   */
  async retire(worker: Worker): Promise<void> {
    const { receiver, process } = worker
    const { channel } = process
    worker.isRetiring = true
    this.dispatcher.startDraining(receiver)
    // Release the worker's quota usage now, so that its listeners do not hit their tenant's limits
    // when they reconnect.
    this.broadcastUsage(worker.id, this.quotaUsage.remove(worker.id))
    const graceMs = this.node?.graceMs() ?? 0
    try {
      await channel.request('retire', graceMs, graceMs + EXIT_TIMEOUT_MS)
      for (const callback of this.retireCallbacks) await callback()
      channel.notify('end', null)
    } catch {
      process.kill()
    }
    await process.waitForExit(EXIT_TIMEOUT_MS)
  }

  /** Notifies the other workers that one worker's usage for these tenants has changed. */
  private broadcastUsage(workerId: string, tenantIds: readonly string[]): void {
    if (tenantIds.length === 0) return
    for (const { id, process } of this.workers.all()) {
      if (id !== workerId)
        process.channel.notify('tenantsUsed', this.quotaUsage.sumExcluding(id, tenantIds))
    }
  }

  private buildIpcMethods(id: string, node: WorkerPoolDeps): PrimaryMethods {
    const { events, limits, calls } = node
    const withWorker = (action: (worker: Worker) => void): void => {
      const worker = this.workers.get(id)
      if (worker !== undefined) action(worker)
    }
    return {
      taken: (connectionId) =>
        withWorker(({ receiver }) => this.dispatcher.confirmHandoff(receiver, connectionId)),
      moved: (connectionId) =>
        withWorker(({ receiver }) => this.dispatcher.markAsTunnel(receiver, connectionId)),
      ended: (connectionIds) =>
        withWorker(({ receiver }) => this.dispatcher.recordClosed(receiver, connectionIds)),
      keysChanged: (changes) => {
        this.mergedKeys?.applyChanges(id, changes)
        const tableChanges = changes.map((change) => toTableChange(id, change))
        this.workers.notify('tableChanged', tableChanges, id)
      },
      happened: (event) => void events.emit(event),
      banned: (ban) => {
        limits.ban(ban.port, ban.address)
        // Broadcast the ban. Behind a proxy, only the workers see the real client IP, so the
        // primary process cannot enforce the ban alone.
        this.workers.notify('banned', ban, id)
      },
      loaded: (load) =>
        withWorker((worker) => {
          worker.load = load
          void this.dispatcher.recoverLostHandoff(worker.receiver)
        }),
      tenantsUsed: (usage) =>
        withWorker((worker) => {
          if (!worker.isRetiring) this.broadcastUsage(id, this.quotaUsage.update(id, usage))
        }),
      listenersAsked: (listeners) => this.workers.notify('listenersAsked', listeners, id),
      call: async ({ name, body }) => calls.run(name, body, { nodeId: node.nodeId }),
      nodeCalled: async ({ call, body }) => calls.respond(call, body),
    }
  }

  /**
   * Handles a worker exit. `isReplacement` is true if the worker was started to replace a crashed
   * one. A replacement is restarted even if it never became ready.
   */
  private handleExit(
    { id, receiver, isRetiring }: Worker,
    exit: WorkerExit,
    isReplacement: boolean,
  ): void {
    const { logger } = this.options
    const wasReady = this.workers.remove(id)
    if (wasReady) {
      this.dispatcher.remove(receiver)
      this.mergedKeys?.remove(id)
      this.broadcastUsage(id, this.quotaUsage.remove(id))
      this.workers.notify('tableChanged', [{ type: 'expired', id }])
      for (const callback of this.exitCallbacks) callback(id)
    }
    if (this.isShuttingDown && this.workers.isEmpty) this.dispatcher.close()
    // Do not retry a worker that failed at startup or with new settings, since it would fail again.
    if (this.isShuttingDown || isRetiring || (!wasReady && !isReplacement)) return
    this.supervisor.onWorkerDied(id, exit, () => {
      if (this.isShuttingDown) return
      this.launch({ isReplacement: true }).catch((error: unknown) => {
        logger.error('failed to start a replacement worker', { reason: describeError(error) })
      })
    })
  }

  /** Yields the changes that initialize a new worker's routing table. */
  private *initialTableChanges(): Generator<TableChange> {
    yield* this.peerSnapshot.events()
    for (const { id, path } of this.workers.all()) yield { type: 'worker', id, path }
    yield* this.mergedKeys?.tableChanges() ?? []
  }
}

function toTableChange(id: string, { key, value }: KeyChange): TableChange {
  return value === undefined ? { type: 'deleted', id, key } : { type: 'upserted', id, key, value }
}

interface Peer {
  readonly address: string
  status: 'reachable' | 'unreachable' | 'left'
  readonly keys: Map<string, string>
}

/** Stores the gossiped state of other nodes, to initialize the routing table of a new worker. */
class PeerSnapshot {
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

  /** Yields the events that reproduce the current state. */
  *events(): Generator<PeerEvent> {
    for (const [id, { address, status, keys }] of this.peers) {
      yield { type: 'joined', id, address }
      for (const [key, value] of keys) yield { type: 'upserted', id, key, value }
      if (status !== 'reachable') yield { type: status, id }
    }
  }
}
