import { rmSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { dirname } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { RELAY_VERSION_KEY } from '../cluster/node.ts'
import { GOSSIPED_FEATURES } from '../protocol/node-announcement.ts'
import { openLog, type ProgramLog } from '../log/json-logger.ts'
import { TcpTransport } from '../mux/tcp-transport.ts'
import { joinSockets } from '../net/socket/join-sockets.ts'
import { MOVED } from '../net/socket/moved-connection.ts'
import { assert } from '../std/assert.ts'
import type { CallPreamble } from './rpc/call-handlers.ts'
import { StreamKind } from './membership/gossip-port.ts'
import { RELAY_VERSION } from './relay/preamble.ts'
import type { ServerConfig } from './settings.ts'
import { WorkerParts } from './node/worker-parts.ts'
import { receivedSettings } from '../workers/sent-settings.ts'
import { ConnectionReports } from './workers/connection-reports.ts'
import { type ChannelPort, WorkerChannel } from '../workers/worker-channel.ts'
import type {
  HandedConnection,
  PrimaryMethods,
  TableChange,
  WorkerMethods,
  WorkerOrders,
} from './workers/worker-messages.ts'

/** How often the worker reports its load, and changes in tenant usage, to the primary process. */
const LOAD_MS = 1_000
const TENANTS_MS = 100

/** How long a worker being replaced keeps serving clients before it closes idle connections. */
const CLIENTS_MOVE_MS = 2_000

/**
 * A worker process of a node. Serves the connections that the primary process accepts and hands
 * over, and is controlled by the primary over IPC (see workers/worker-pool.ts).
 */
export class Worker {
  /** Resolves when the worker should exit. */
  readonly ended: Promise<void>
  private readonly primary: WorkerChannel<PrimaryMethods, WorkerMethods>
  private readonly reports: ConnectionReports
  private begun: { readonly parts: WorkerParts; readonly log: ProgramLog } | undefined
  private folder = ''
  private end: () => void = () => {}

  constructor(port: ChannelPort) {
    this.ended = new Promise((resolve) => {
      this.end = resolve
    })
    this.primary = new WorkerChannel<PrimaryMethods, WorkerMethods>(port, this.methods())
    this.reports = new ConnectionReports((ids) => this.primary.tell('ended', ids))
  }

  /** Removes the socket directory after the primary process has exited without cleaning it up. */
  abandoned(): void {
    if (this.folder !== '') rmSync(this.folder, { recursive: true, force: true })
  }

  /** Flushes and closes the log. */
  async close(): Promise<void> {
    await this.begun?.log.close()
  }

  private get parts(): WorkerParts {
    assert(this.begun !== undefined, 'the worker has started')
    return this.begun.parts
  }

  private methods(): WorkerMethods {
    return {
      begin: async (orders) => this.begin(orders),
      take: (connection, socket?: Socket) => this.take(connection, socket),
      tableChanged: (changes) => {
        for (const change of changes) this.tableChanged(change)
      },
      recordsChanged: (records) => this.parts.records.receive(records),
      tenantsUsed: (usage) => this.parts.quotas.othersUse(usage),
      reload: (settings) => this.reload(receivedSettings(settings as ServerConfig)),
      banned: ({ port, address }) => this.parts.limits.ban(port, address),
      listenersAsked: (listeners) =>
        this.parts.upstream.tunnels.expected.add(listeners, performance.now()),
      retire: async (withinMs) => this.retire(withinMs),
      call: async ({ name, body }) => this.parts.runCall(name, body),
      metrics: async () => this.parts.metrics.values(),
      leave: () => {
        this.parts.traffic.leave()
        // Report the load now, since the primary logs what is still in flight during the drain.
        this.tellLoad()
      },
      stay: () => this.parts.traffic.stay(),
      redial: (why) => this.parts.upstream.tunnels.redial(why),
      moveListeners: (departure) => this.parts.traffic.moveListeners(departure),
      finishRequests: async () => this.parts.traffic.finishRequests(),
      sendListenersAway: async (departure) => this.parts.traffic.sendListenersAway(departure),
      cut: () => this.parts.traffic.cut(),
      close: async () => this.parts.traffic.close(),
      end: () => void this.parts.traffic.end().then(this.end),
    }
  }

  private async begin(orders: WorkerOrders): Promise<void> {
    const { settings, nodeId, ticketSecret, count, path, gossipPath, isLeaving } = orders
    const config = receivedSettings(settings as ServerConfig)
    const log = openLog(config.log)
    this.folder = dirname(path)
    const { primary } = this
    const parts = new WorkerParts(
      { ...config, cluster: { ...config.cluster, nodeId } },
      log.logger,
      {
        count,
        ticketSecret,
        keysChanged: (changes) => primary.tell('keysChanged', changes),
        callPrimary: async (name, body) => primary.ask('call', { name, body }),
        banned: (port, address) => primary.tell('banned', { port, address }),
        forwardCall: async (call: CallPreamble, body: unknown) =>
          primary.ask('nodeCalled', { call, body }),
        dialWorker: (address) => (dirname(address) === this.folder ? connect(address) : undefined),
      },
    )
    this.begun = { parts, log }
    parts.events.subscribe((event) => primary.tell('happened', event))
    parts.upstream.tunnels.onAsked((listeners) => primary.tell('listenersAsked', listeners))
    parts.gossipPort.attach({
      packet: () => {},
      nodeAddresses: () => [],
      stream: (kind, socket) => {
        if (kind === StreamKind.sync) joinSockets(socket, connect(gossipPath))
        else parts.relays.accept(new TcpTransport(socket))
      },
    })
    await parts.authentication.start()
    await parts.tracing?.start()
    const workers = createServer((socket) => parts.relays.acceptWorker(new TcpTransport(socket)))
    await new Promise<void>((resolve, reject) => {
      workers.once('error', reject)
      workers.listen(path, resolve)
    })
    if (isLeaving) parts.traffic.leave()
    setInterval(() => this.tellLoad(), LOAD_MS)
    setInterval(() => this.tellTenants(), TENANTS_MS)
  }

  private take({ id, port, tcpPort }: HandedConnection, socket: Socket | undefined): void {
    this.primary.tell('taken', id)
    // The client disconnected during the handoff.
    if (socket === undefined) return this.reports.ended(id)
    socket.once('close', () => this.reports.ended(id))
    socket.once(MOVED, () => this.primary.tell('moved', id))
    const { proxy, upstream, gossipPort } = this.parts
    if (tcpPort !== undefined) return proxy.tcpPorts.accept(socket, tcpPort)
    const ports = { proxy, upstream, gossip: gossipPort }
    ports[port].adopt(socket)
  }

  private tableChanged(change: TableChange): void {
    const { table, peerEvents } = this.parts
    if (change.type !== 'worker') return peerEvents.apply(change, performance.now())
    const { id, path } = change
    table.workerJoined(id, path)
    table.upserted(id, RELAY_VERSION_KEY, String(RELAY_VERSION), performance.now())
    for (const [key, value] of GOSSIPED_FEATURES) table.upserted(id, key, value, performance.now())
  }

  private reload(config: ServerConfig): void {
    this.parts.traffic.reload(config)
    this.begun?.log.configure(config.log)
  }

  /** Drains this worker to its siblings, using the same steps as Server.shutdown. */
  private async retire(withinMs: number): Promise<void> {
    const { traffic } = this.parts
    const deadlineMs = performance.now() + withinMs
    const departure = () => ({
      hasOthers: true,
      isWorker: true,
      withinMs: deadlineMs - performance.now(),
    })
    const cut = setTimeout(() => traffic.cut(), withinMs)
    traffic.leave()
    traffic.moveListeners(departure())
    // Give busy keep-alive clients time to reconnect, which each does after its next response.
    await wait(Math.min(CLIENTS_MOVE_MS, withinMs / 2))
    const clientsGone = traffic.finishRequests()
    await traffic.sendListenersAway(departure())
    await clientsGone
    await traffic.close()
    clearTimeout(cut)
    await this.parts.features.flush()
  }

  private tellLoad(): void {
    const { traffic, upstream, placement } = this.parts
    const { count, stayingCount } = upstream.tunnels
    this.primary.tell('loaded', {
      ...traffic.load,
      tunnels: count,
      stayingTunnels: stayingCount,
      hasStuckListener: placement.hasStuckListener,
      movedHereAgoMs: performance.now() - placement.movedHereMs,
    })
  }

  private tellTenants(): void {
    const usage = this.parts.quotas.changedUse()
    if (usage.length > 0) this.primary.tell('tenantsUsed', usage)
  }
}
