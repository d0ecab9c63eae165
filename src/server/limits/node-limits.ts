import type { Socket } from 'node:net'
import type { Logger } from '../../log/logger.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import type { BannedAddress } from '../../net/limits/bans.ts'
import { BufferBudget } from '../../mux/buffer-budget.ts'
import type { GossipPortLimits } from '../membership/gossip-port.ts'
import type { YoungGenerationGc } from '../../net/loop/young-generation-gc.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import { ExceededLimits, type Limit, type LimitReport } from './exceeded-limits.ts'
import { portGuard } from './port-guard.ts'
import type { PortGuard, PortLimits } from './port-guard.ts'
import { noteSessionLimit } from './session-limit.ts'
import { bufferedBytesMax } from './settings.ts'

/** The limits of a port, and the counters of what exceeds them. */
export interface PortBounds {
  readonly guard: PortGuard
  readonly exceeded: ExceededLimits
  readonly budget: BufferBudget
}

/** The settings of a node that contain limits. */
export interface LimitSettings {
  readonly limits: { readonly maxBufferedBytes: number }
  readonly proxy: { readonly limits: PortLimits; readonly trustedProxies: readonly string[] }
  readonly upstream: {
    readonly limits: PortLimits
    readonly trustedProxies: readonly string[]
    readonly shareProxyPort: boolean
  }
  readonly admin: { readonly limits: PortLimits }
  readonly cluster: { readonly gossip: Omit<GossipPortLimits, 'exceeded'> }
}

/** A port whose connections other processes of the node may serve. */
export type SharedPort = 'proxy' | 'upstream' | 'gossip'

/** The other processes of a node that has several. */
export interface OtherProcesses {
  /** Takes the connections of the shared ports; undefined where this process serves them. */
  readonly take?:
    | ((port: SharedPort, socket: Socket, ended: () => void, tcpPort?: string) => void)
    | undefined
  /** Is told of each address that is banned here. */
  readonly banned?: ((port: PortName, address: string) => void) | undefined
}

export interface NodeLimitsOptions {
  readonly metrics: Metrics
  readonly youngGc: YoungGenerationGc
  readonly logger: Logger
  readonly report: LimitReport
  readonly processes?: OtherProcesses | undefined
}

export type PortName = 'proxy' | 'upstream' | 'admin'

/** The limits of a node, and the counters of what exceeded them. */
export class NodeLimits {
  readonly budget: BufferBudget
  private readonly config: LimitSettings
  private readonly exceeded: ExceededLimits
  private readonly youngGc: YoungGenerationGc
  /** The redirect port has a second guard with the limits of the proxy port. */
  private readonly guards: (readonly [PortName, PortGuard])[] = []
  private readonly processes: OtherProcesses

  constructor(config: LimitSettings, options: NodeLimitsOptions) {
    const { metrics, youngGc, logger, report, processes = {} } = options
    this.processes = processes
    this.config = config
    this.youngGc = youngGc
    this.exceeded = new ExceededLimits(metrics, logger, report)
    this.budget = new BufferBudget(bufferedBytesMax(config.limits.maxBufferedBytes))
    metrics.gauge(
      'piko_buffered_bytes',
      'Bytes of responses that wait for clients, and of HTTP/2 uploads that wait for services.',
      () => this.budget.heldBytes,
    )
  }

  /** `isServedHere`: no other process takes its connections. */
  forPort(port: PortName, isServedHere = false): PortBounds {
    const { exceeded, budget, youngGc } = this
    const { take, banned } = this.processes
    const guard = portGuard(port, {
      limits: limitsOf(this.config, port),
      exceeded,
      youngGc,
      banned: banned && ((address) => banned(port, address)),
      ...(port !== 'admin' &&
        !isServedHere && {
          handOver: take && ((...connection) => take(port, ...connection)),
        }),
    })
    this.guards.push([port, guard])
    return { guard, exceeded, budget }
  }

  /** Takes the changed limits of connections. */
  reload(config: LimitSettings): void {
    for (const [port, guard] of this.guards) guard.configure(limitsOf(config, port))
  }

  /** When a client, an agent or a load balancer was connected to a port last. */
  get lastUsedMs(): number {
    return Math.max(...this.guards.map(([, guard]) => guard.lastUsedMs))
  }

  /** How often each limit was exceeded, without those that never were. */
  totals(): { limit: string; total: number }[] {
    return this.exceeded.totals()
  }

  /** The addresses that are banned now, by port. */
  bans(): (BannedAddress & { readonly port: PortName })[] {
    return this.guards.flatMap(([port, guard]) =>
      guard.bans().map(({ address, leftMs }) => ({ port, address, leftMs })),
    )
  }

  /** Another process of the node has banned the address. */
  ban(port: PortName, address: string): void {
    this.guards.find(([name]) => name === port)?.[1].adoptBan(address)
  }

  /** Lifts the bans of an address on all ports; whether there was one. */
  unban(address: string): boolean {
    return this.guards.map(([, guard]) => guard.unban(address)).includes(true)
  }

  forGossip(): GossipPortLimits {
    return {
      ...this.config.cluster.gossip,
      exceeded: (limit, address) => this.exceeded.note(`cluster.gossip.${limit}`, address),
    }
  }

  /** Counts a limit that a feature applies by itself. */
  note(limit: Limit, peer: string): void {
    this.exceeded.note(limit, peer)
  }

  /** Counts the limit that a session or a stream ended for, if there was one. */
  readonly noteEnd = (error: YamuxError): void => noteSessionLimit(this.exceeded, error)
}

function limitsOf(config: LimitSettings, port: PortName): PortLimits {
  const { limits } = config[port]
  // Trusted load balancers may open any number of connections.
  return { ...limits, exempt: [...limits.exempt, ...proxiesOf(config, port)] }
}

/** A listener that dials the proxy port brings the connection of that port's balancer along. */
function proxiesOf({ proxy, upstream }: LimitSettings, port: PortName): readonly string[] {
  if (port !== 'upstream') return port === 'proxy' ? proxy.trustedProxies : []
  return [...upstream.trustedProxies, ...(upstream.shareProxyPort ? proxy.trustedProxies : [])]
}
