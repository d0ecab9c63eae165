import { newListenerId } from '../sdk/tunnels/listener-announcement.ts'
import type { TunnelGroup } from '../sdk/tunnels/tunnel-group.ts'
import type { Logger } from '../log/logger.ts'
import { sendableSettings } from '../workers/sent-settings.ts'
import type { NetworkList } from './network/network-gate.ts'
import type { ServiceHealth } from './service/service-health.ts'
import type { SummaryListener } from './agent-summary.ts'
import type { ListenerConfig, TcpListenerConfig } from './settings.ts'

/** An agent's HTTP or TCP listener. */
export interface AgentListener {
  /** Number of requests and connections in flight. */
  readonly exchangeCount: number
  readonly tunnels: Pick<
    TunnelGroup,
    'isConnected' | 'connectedCount' | 'isOnOneNode' | 'nodes' | 'publicUrl' | 'roundTrips'
  >
  readonly service: Pick<ServiceHealth, 'isUp'> | undefined
  start(): void
  /** Network listeners only: applies a new allowlist immediately, including to open connections. */
  setList?(list: NetworkList): void
  /** Stops accepting requests. Resolves once in-flight requests are done. */
  drain(): Promise<void>
  /** Aborts all in-flight requests. */
  close(): void
}

/** A listener and its endpoint, as read by the metrics and the status page. */
export interface MeasuredListener {
  readonly endpointId: string
  readonly config: SummaryListener['config']
  readonly listener: Pick<AgentListener, 'tunnels' | 'service'>
}

/** Provides a listener's ID, and is notified when the server accepts or rejects the listener. */
export interface AgentListenerHandler {
  /** The ID that nodes know the listener by. */
  readonly listenerId: string
  connected(): void
  /** Called when the server permanently rejects the listener. */
  refused(): void
}

export interface ListenerSetOptions {
  readonly create: (config: ListenerConfig, handler: AgentListenerHandler) => AgentListener
  readonly logger: Logger
  /** Returns the grace period for a removed listener's in-flight requests. */
  readonly graceMs: () => number
  /** Called when the server has rejected every listener. */
  readonly allRefused: () => void
}

/** A running listener and its configuration. */
interface Member {
  config: ListenerConfig
  readonly listener: AgentListener
  readonly listenerId: string
  /** Resolves once the server has accepted or rejected the listener. */
  readonly settled: Promise<void>
  refused: boolean
}

/**
 * Keeps an agent's listeners in sync with its configuration. Unchanged listeners keep running, new
 * ones start, and removed ones drain. A changed listener is replaced, and its replacement connects
 * first so that the endpoint is never without a listener. If the service address is unchanged, the
 * replacement inherits the listener ID, which preserves session affinity.
 *
 * Network allowlist changes never wait for the cluster: they apply to every running listener
 * immediately.
 */
export class ListenerSet {
  private readonly options: ListenerSetOptions
  private members: readonly Member[] = []
  /** Removed listeners that are still draining, mapped to their endpoint IDs. */
  private readonly retiring = new Map<AgentListener, string>()

  constructor(options: ListenerSetOptions) {
    this.options = options
  }

  get exchangeCount(): number {
    return this.all().reduce((sum, { exchangeCount }) => sum + exchangeCount, 0)
  }

  /** True if every listener has a tunnel. */
  get areConnected(): boolean {
    return (
      this.members.length > 0 && this.members.every(({ listener }) => listener.tunnels.isConnected)
    )
  }

  /** The listeners in the current configuration. */
  get measured(): readonly MeasuredListener[] {
    return this.members.map(({ config, listener }) => {
      return { endpointId: config.endpointId, config, listener }
    })
  }

  /** Resolves once the server has accepted or rejected every current listener. */
  async settled(): Promise<void> {
    await Promise.all(this.members.map(async ({ settled }) => settled))
  }

  /** The current listeners, as shown in the startup summary. */
  get summary(): readonly SummaryListener[] {
    return this.members.map(({ config, listener: { tunnels } }) => {
      const { isConnected, nodes, publicUrl } = tunnels
      return { config, isConnected, nodes, publicUrl }
    })
  }

  /** Starts and removes listeners to match `configs`. */
  configure(configs: readonly ListenerConfig[]): void {
    const present = grouped(this.members, ({ config }) => textOf(config))
    const kept = configs.map((config) => present.get(textOf(config))?.shift())
    const staying = new Set(kept)
    const removed = this.members.filter((member) => !staying.has(member))
    const predecessors = grouped(removed, ({ config }) => serviceOf(config))
    const added: Member[] = []
    this.members = configs.map((config, i) => {
      const known = kept[i]
      if (known !== undefined) return Object.assign(known, { config })
      const predecessor = predecessors.get(serviceOf(config))?.shift()
      const member = this.create(config, predecessor?.listenerId ?? newListenerId())
      added.push(member)
      return member
    })
    for (const { listener } of added) listener.start()
    const successors = grouped(added, ({ config }) => config.endpointId)
    for (const member of removed) {
      void this.retire(member, successors.get(member.config.endpointId) ?? [])
    }
    this.setLists(configs.flatMap((config) => (config.protocol === 'network' ? config : [])))
  }

  async drain(): Promise<void> {
    await Promise.all(this.all().map(async (listener) => listener.drain()))
  }

  close(): void {
    for (const listener of this.all()) listener.close()
  }

  private all(): AgentListener[] {
    return [...this.members.map(({ listener }) => listener), ...this.retiring.keys()]
  }

  /**
   * Applies the allowlists. A draining listener gets its endpoint's current allowlist, which may be
   * empty.
   */
  private setLists(networks: readonly TcpListenerConfig[]): void {
    for (const { config, listener } of this.members) {
      if (config.protocol !== 'network') continue
      listener.setList?.(config)
      if (config.allow.length > 0) continue
      const about = { 'endpoint-id': config.endpointId }
      this.options.logger.warn('the allow-list is empty: the network permits no target', about)
    }
    for (const [listener, endpointId] of this.retiring) {
      const lists = networks.filter((config) => config.endpointId === endpointId)
      listener.setList?.({
        allow: lists.flatMap(({ allow }) => allow),
        withholdAllow: lists.some(({ withholdAllow }) => withholdAllow),
      })
    }
  }

  private create(config: ListenerConfig, listenerId: string): Member {
    let settle = (): void => {}
    const settled = new Promise<void>((resolve) => {
      settle = resolve
    })
    const handler: AgentListenerHandler = {
      listenerId,
      connected: settle,
      refused: () => {
        member.refused = true
        settle()
        if (this.members.every(({ refused }) => refused)) this.options.allRefused()
      },
    }
    const listener = this.options.create(config, handler)
    const member: Member = { config, listener, listenerId, settled, refused: false }
    return member
  }

  private async retire({ config, listener }: Member, successors: readonly Member[]): Promise<void> {
    const { logger, graceMs } = this.options
    const { endpointId } = config
    this.retiring.set(listener, endpointId)
    await Promise.all(successors.map(async ({ settled }) => settled))
    logger.info('listener leaving', { 'endpoint-id': endpointId })
    const cut = setTimeout(() => listener.close(), graceMs())
    await listener.drain()
    clearTimeout(cut)
    listener.close()
    this.retiring.delete(listener)
  }
}

/**
 * Groups entries by key, preserving order. A reload may compare thousands of listeners and blocks
 * the tunnels while it does, so it needs an index.
 */
function grouped(
  members: readonly Member[],
  keyOf: (member: Member) => string,
): ReadonlyMap<string, Member[]> {
  const groups = new Map<string, Member[]>()
  for (const member of members) {
    const key = keyOf(member)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [member])
    else group.push(member)
  }
  return groups
}

/** Serializes the settings that cannot change without replacing the listener. */
function textOf(config: ListenerConfig): string {
  const fixed = { ...config, allow: [], withholdAllow: false }
  // Plain JSON.stringify redacts secrets, which would hide a changed secret.
  return JSON.stringify(sendableSettings(fixed))
}

function serviceOf({ endpointId, addr }: ListenerConfig): string {
  return JSON.stringify([endpointId, addr])
}
