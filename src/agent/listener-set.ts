import { newListenerId } from '../sdk/tunnels/listener-announcement.ts'
import type { TunnelGroup } from '../sdk/tunnels/tunnel-group.ts'
import type { Logger } from '../log/logger.ts'
import { sendableSettings } from '../workers/sent-settings.ts'
import type { NetworkList } from './network/network-gate.ts'
import type { ServiceHealth } from './service/service-health.ts'
import type { SummaryListener } from './agent-summary.ts'
import type { ListenerConfig, TcpListenerConfig } from './settings.ts'

/** A listener of an agent, for HTTP or TCP. */
export interface AgentListener {
  /** Requests and connections in flight. */
  readonly exchangeCount: number
  readonly tunnels: Pick<
    TunnelGroup,
    'isConnected' | 'connectedCount' | 'isOnOneNode' | 'nodes' | 'publicUrl' | 'roundTrips'
  >
  readonly service: Pick<ServiceHealth, 'isUp'> | undefined
  start(): void
  /** Of a network: the list holds from now on, also for open connections. */
  setList?(list: NetworkList): void
  /** Accepts no more requests; resolves when those in flight are done. */
  drain(): Promise<void>
  /** Cuts the requests in flight. */
  close(): void
}

/** A listener with its endpoint. */
export interface MeasuredListener {
  readonly endpointId: string
  readonly config: SummaryListener['config']
  readonly listener: Pick<AgentListener, 'tunnels' | 'service'>
}

/** Names a listener, and hears whether the server accepts it. */
export interface AgentListenerHandler {
  /** The id by which the nodes know it. */
  readonly listenerId: string
  connected(): void
  /** The server refused the listener for good. */
  refused(): void
}

export interface ListenerSetOptions {
  readonly create: (config: ListenerConfig, handler: AgentListenerHandler) => AgentListener
  readonly logger: Logger
  /** How long the requests in flight of a removed listener may take to finish. */
  readonly graceMs: () => number
  /** Every listener was refused. */
  readonly allRefused: () => void
}

/** A listener with its configuration. */
interface Member {
  config: ListenerConfig
  readonly listener: AgentListener
  readonly listenerId: string
  /** Resolves when the server has accepted or refused the listener. */
  readonly settled: Promise<void>
  refused: boolean
}

/**
 * The listeners of an agent, changed with its configuration. A listener with the same configuration
 * continues, a new one starts, a removed one drains. A changed listener is replaced: the new one
 * connects first, so that the endpoint always has a listener. It has the id of the old one if its
 * service is the same, so that the sessions of the service go on.
 *
 * The list of a network never waits for the cluster: each running listener gets it at once.
 */
export class ListenerSet {
  private readonly options: ListenerSetOptions
  private members: readonly Member[] = []
  /** Removed listeners with requests in flight, and their endpoints. */
  private readonly retiring = new Map<AgentListener, string>()

  constructor(options: ListenerSetOptions) {
    this.options = options
  }

  get exchangeCount(): number {
    return this.all().reduce((sum, { exchangeCount }) => sum + exchangeCount, 0)
  }

  /** Whether every listener has a tunnel. */
  get areConnected(): boolean {
    return (
      this.members.length > 0 && this.members.every(({ listener }) => listener.tunnels.isConnected)
    )
  }

  /** The listeners of the present configuration. */
  get measured(): readonly MeasuredListener[] {
    return this.members.map(({ config, listener }) => {
      return { endpointId: config.endpointId, config, listener }
    })
  }

  /** Resolves when the server has accepted or refused each present listener. */
  async settled(): Promise<void> {
    await Promise.all(this.members.map(async ({ settled }) => settled))
  }

  /** The present listeners with their configuration. */
  get summary(): readonly SummaryListener[] {
    return this.members.map(({ config, listener: { tunnels } }) => {
      const { isConnected, nodes, publicUrl } = tunnels
      return { config, isConnected, nodes, publicUrl }
    })
  }

  /** Starts, keeps and removes listeners so that they match `configs`. */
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

  /** A listener that retires permits what its endpoint permits now, which may be nothing. */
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

/** Members by a key, in their order: a reload compares thousands of them while tunnels wait. */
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

/** The settings whose change needs a new listener. */
function textOf(config: ListenerConfig): string {
  const fixed = { ...config, allow: [], withholdAllow: false }
  // In JSON of their own, all secrets look the same.
  return JSON.stringify(sendableSettings(fixed))
}

function serviceOf({ endpointId, addr }: ListenerConfig): string {
  return JSON.stringify([endpointId, addr])
}
