import type { MetricValues } from '../../metrics/merged-metrics.ts'
import type { NewEvent } from '../events/event.ts'
import type { PortName, SharedPort } from '../limits/node-limits.ts'
import type { PeerEvent } from '../membership/membership-events.ts'
import type { SharedRecord } from '../records/record.ts'
import type { CallResponse, CallPreamble } from '../rpc/call-handlers.ts'
import type { TenantUse } from '../tenants/quotas.ts'
import type { ListenerName } from '../tunnels/expected-listeners.ts'
import type { NodeRedial } from '../tunnels/tunnel-set.ts'

/** A key that a worker advertises; without a value it advertises the key no more. */
export interface KeyChange {
  readonly key: string
  readonly value?: string | undefined
}

/** A change of the cluster, for the routing table of a worker. */
export type TableChange =
  | PeerEvent
  /** Another worker takes relay sessions at the Unix socket `path`. */
  | { readonly type: 'worker'; readonly id: string; readonly path: string }

/** What a worker needs to begin. */
export interface WorkerOrders {
  /** The settings of this worker (server/node/pool-traffic.ts). */
  readonly settings: object
  readonly nodeId: string
  /** With it, workers resume each other's TLS sessions. */
  readonly ticketSecret: string
  /** The number of workers. */
  readonly count: number
  /** The Unix sockets for relay sessions of this worker, and for the streams of the gossip port. */
  readonly path: string
  readonly gossipPath: string
  /** The node is drained: the worker sends listeners to other nodes. */
  readonly isLeaving: boolean
}

/** What a worker has in hand, told once a second. */
export interface WorkerLoad {
  readonly requests: number
  readonly streams: number
  readonly tunnels: number
  /** Tunnels that were not asked to leave. */
  readonly stayingTunnels: number
  /** See DialledListeners; how long ago a listener came that another node had asked to move. */
  readonly hasStuckListener: boolean
  readonly movedHereAgoMs: number
}

/** A connection that the primary process has accepted. */
export interface HandedConnection {
  readonly id: number
  readonly port: SharedPort
  /** The name of its TCP port (proxy/tcp-ports.ts), which counts as the proxy port. */
  readonly tcpPort?: string | undefined
}

interface PortBan {
  readonly port: PortName
  readonly address: string
}

interface ProcessCall {
  readonly name: string
  readonly body: unknown
}

export interface WorkerDeparture {
  readonly hasOthers: boolean
  readonly withinMs: number
}

/** What the primary process calls in a worker. */
export interface WorkerMethods {
  /** Builds the worker; when it resolves, connections may come. */
  begin(orders: WorkerOrders): Promise<void>
  /** Comes with the socket, unless its client has gone already. */
  take(connection: HandedConnection): void
  tableChanged(changes: readonly TableChange[]): void
  recordsChanged(records: readonly SharedRecord[]): void
  /** What the other workers have in use of the quotas of these tenants, added up. */
  tenantsUsed(usage: readonly TenantUse[]): void
  reload(settings: object): void
  /** Another worker has banned the address. */
  banned(ban: PortBan): void
  /** Another worker asked these listeners to dial again: they may come here. */
  listenersAsked(listeners: readonly ListenerName[]): void
  /**
   * Sends the clients and listeners of the worker to the others. Resolves when none is left, after
   * `withinMs` at the latest.
   */
  retire(withinMs: number): Promise<void>
  /** The part of this worker in the result of a call (`merge` in calls/call.ts). */
  call(call: ProcessCall): Promise<unknown>
  metrics(body: null): Promise<MetricValues>
  /** The steps of NodeTraffic. */
  leave(body: null): void
  stay(body: null): void
  redial(why: NodeRedial): void
  moveListeners(departure: WorkerDeparture): void
  finishRequests(body: null): Promise<void>
  sendListenersAway(departure: WorkerDeparture): Promise<void>
  cut(body: null): void
  close(body: null): Promise<void>
  /** Ends the process. */
  end(body: null): void
}

/** What a worker calls in the primary process. */
export interface PrimaryMethods {
  /** The connection has arrived: nothing was read from it before. */
  taken(id: number): void
  /** A connection of the proxy port belongs to the upstream port now. */
  moved(id: number): void
  /** Connections have ended. */
  ended(ids: readonly number[]): void
  keysChanged(changes: readonly KeyChange[]): void
  happened(event: NewEvent): void
  banned(ban: PortBan): void
  loaded(load: WorkerLoad): void
  /** The tenants whose use in this worker has changed. */
  tenantsUsed(usage: readonly TenantUse[]): void
  /** These listeners of the worker were asked to dial again, this node or another. */
  listenersAsked(listeners: readonly ListenerName[]): void
  /** The worker calls its own node. */
  call(call: ProcessCall): Promise<unknown>
  /** Another node called this one. */
  nodeCalled(call: { readonly call: CallPreamble; readonly body: unknown }): Promise<CallResponse>
}
