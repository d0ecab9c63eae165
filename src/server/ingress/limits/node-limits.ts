import type { Socket } from 'node:net'
import type { Logger } from '#io/log/logger.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { expandTrustedProxies } from '#io/net/limits/ambiguous-ranges.ts'
import type { BannedAddress } from '#io/net/limits/bans.ts'
import { BufferBudget } from '#io/mux/buffer-budget.ts'
import type { GossipPortLimits } from '../../cluster/membership/gossip-port.ts'
import { BACKLOG } from '#io/net/socket/listen.ts'
import { OverloadControl } from '#io/net/limits/overload-control.ts'
import type { YoungGenerationGc } from '#io/net/loop/young-generation-gc.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import { manageMemory } from '#io/memory/manage-memory.ts'
import { ConnectionMemory } from './connection-memory.ts'
import { ExceededLimits, type Limit, type LimitExceededCallback } from './exceeded-limits.ts'
import { createPortGuard } from './port-guard.ts'
import type { PortGuard, PortLimits } from './port-guard.ts'
import { recordSessionLimit } from './session-limit.ts'
import { resolveBufferedBytesMax } from './settings.ts'

/**
 * Everything that a port needs to enforce limits: its connection limiter, the node's buffer budget
 * and the violation counters.
 */
export interface PortLimiters {
  readonly guard: PortGuard
  readonly exceededLimits: ExceededLimits
  readonly budget: BufferBudget
}

/** The node settings that define limits. */
export interface LimitSettings {
  readonly limits: { readonly maxBufferedBytes: number; readonly loadShedding: boolean }
  readonly proxy: { readonly limits: PortLimits; readonly trustedProxies: readonly string[] }
  readonly upstream: {
    readonly limits: PortLimits
    readonly trustedProxies: readonly string[]
    readonly shareProxyPort: boolean
  }
  readonly admin: { readonly limits: PortLimits }
  readonly cluster: { readonly gossip: Omit<GossipPortLimits, 'exceeded'> }
}

/** A port whose connections may be served by worker processes. */
export type SharedPort = 'proxy' | 'upstream' | 'gossip'

/** Hooks to the other processes of a multi-process node. */
export interface ProcessHooks {
  /**
   * Hands a new connection over to a worker process. Undefined if this process serves connections
   * itself.
   */
  readonly handOver?:
    | ((port: SharedPort, socket: Socket, onClosed: () => void, tcpPort?: string) => void)
    | undefined
  /** Called for each address that this process bans. */
  readonly onBan?: ((port: PortName, address: string) => void) | undefined
}

export interface NodeLimitsOptions {
  readonly metrics: Metrics
  readonly youngGc: YoungGenerationGc
  readonly logger: Logger
  readonly onLimitExceeded: LimitExceededCallback
  readonly processes?: ProcessHooks | undefined
}

export type PortName = 'proxy' | 'upstream' | 'admin'

/** A node's limits, and the counters for exceeded limits. */
export class NodeLimits {
  readonly budget: BufferBudget
  readonly overload = new OverloadControl((address) => this.recordExceeded('overload', address))
  private readonly config: LimitSettings
  readonly exceededLimits: ExceededLimits
  private readonly connectionMemory: ConnectionMemory
  private readonly youngGc: YoungGenerationGc
  /**
   * The guards of all ports. `proxy` can appear twice, because the HTTP redirect port has a
   * separate guard with the proxy port's limits.
   */
  private readonly guards: (readonly [PortName, PortGuard])[] = []
  private readonly processes: ProcessHooks

  constructor(config: LimitSettings, options: NodeLimitsOptions) {
    const { metrics, youngGc, logger, onLimitExceeded, processes = {} } = options
    this.processes = processes
    this.config = config
    this.youngGc = youngGc
    this.overload.isSheddingEnabled = config.limits.loadShedding
    this.exceededLimits = new ExceededLimits(metrics, logger, onLimitExceeded)
    this.budget = new BufferBudget((limitBytes) =>
      resolveBufferedBytesMax(config.limits.maxBufferedBytes, limitBytes),
    )
    manageMemory(this.budget.memory, { gc: youngGc, metrics })
    this.connectionMemory = new ConnectionMemory(this.budget.memory, (address) =>
      this.exceededLimits.record('memory', address),
    )
    metrics.watchQueues('handshake', () =>
      this.guards.flatMap(([, guard]) => guard.connections.queues),
    )
    metrics.gauge(
      'piko_listen_backlog_length',
      'How many new connections may wait in the kernel, on the port that allows the fewest.',
      () =>
        Math.min(...this.guards.map(([, guard]) => guard.connections.backlog?.length ?? BACKLOG)),
      'min',
    )
    metrics.gauge(
      'piko_buffered_bytes',
      'Bytes currently buffered: responses waiting to be sent to clients, and uploads ' +
        'waiting to be sent to services.',
      () => this.budget.bufferedBytes,
    )
  }

  /**
   * Creates the guard for a port. If `isServedLocally` is true, this process serves the port's
   * connections instead of handing them to a worker.
   */
  forPort(port: PortName, isServedLocally = false): PortLimiters {
    const { exceededLimits, budget, youngGc } = this
    const { handOver, onBan } = this.processes
    const guard = createPortGuard(port, {
      limits: getPortLimits(this.config, port),
      exceededLimits,
      connectionMemory: this.connectionMemory,
      youngGc,
      // Health checks do not yield to a flood of connections on another port.
      overload: port === 'admin' ? new OverloadControl(this.overload.onOverload) : this.overload,
      onBan: onBan && ((address) => onBan(port, address)),
      ...(port !== 'admin' &&
        !isServedLocally && {
          handOver: handOver && ((...connectionArgs) => handOver(port, ...connectionArgs)),
        }),
    })
    this.guards.push([port, guard])
    return { guard, exceededLimits, budget }
  }

  /** Applies reloaded connection limits. */
  reload(config: LimitSettings): void {
    this.overload.isSheddingEnabled = config.limits.loadShedding
    for (const [port, guard] of this.guards) guard.configure(getPortLimits(config, port))
  }

  /** The last time that any client, agent or load balancer was connected to a port. */
  get lastUsedMs(): number {
    return Math.max(...this.guards.map(([, guard]) => guard.connections.lastUsedMs))
  }

  /** The number of connections that all ports have accepted so far. */
  get acceptedCount(): number {
    return this.guards.reduce((sum, [, guard]) => sum + guard.connections.acceptedCount, 0)
  }

  /** Returns how often each limit was exceeded, omitting zero counts. */
  totals(): { limit: string; total: number }[] {
    return this.exceededLimits.totals()
  }

  /** Lists the currently banned addresses of all ports. */
  bans(): (BannedAddress & { readonly port: PortName })[] {
    return this.guards.flatMap(([port, guard]) =>
      guard.bans().map(({ address, leftMs }) => ({ port, address, leftMs })),
    )
  }

  /** Applies a ban made by another process of this node. */
  ban(port: PortName, address: string): void {
    this.guards.find(([name]) => name === port)?.[1].adoptBan(address)
  }

  /** Lifts an address's bans on all ports. Returns whether it was banned. */
  unban(address: string): boolean {
    return this.guards.map(([, guard]) => guard.unban(address)).includes(true)
  }

  forGossip(): GossipPortLimits {
    return {
      ...this.config.cluster.gossip,
      exceeded: (limit, address) => this.exceededLimits.record(`cluster.gossip.${limit}`, address),
    }
  }

  /** Records a violation of a limit that a feature enforces itself. */
  recordExceeded(limit: Limit, peer: string): void {
    this.exceededLimits.record(limit, peer)
  }

  /**
   * If `error` closed a yamux session or stream because a limit was exceeded, counts that
   * violation.
   */
  readonly recordSessionLimit = (error: YamuxError): void =>
    recordSessionLimit(this.exceededLimits, error)
}

function getPortLimits(config: LimitSettings, port: PortName): PortLimits {
  const { limits } = config[port]
  // Trusted load balancers are exempt from per-address limits.
  const trustedProxies = expandTrustedProxies(getTrustedProxies(config, port))
  return { ...limits, exempt: [...limits.exempt, ...trustedProxies] }
}

/**
 * Returns a port's trusted proxies. With `share_proxy_port`, listeners reach the upstream port
 * through the proxy port's load balancer, so the upstream port trusts that load balancer too.
 */
function getTrustedProxies({ proxy, upstream }: LimitSettings, port: PortName): readonly string[] {
  if (port !== 'upstream') return port === 'proxy' ? proxy.trustedProxies : []
  return [...upstream.trustedProxies, ...(upstream.shareProxyPort ? proxy.trustedProxies : [])]
}
