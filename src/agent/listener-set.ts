import { newListenerId } from '../sdk/tunnels/listener-announcement.ts'
import type { Logger } from '../log/logger.ts'
import { Backoff, REFUSED_AGENT_BACKOFF } from '../std/backoff.ts'
import { formatDuration } from '../std/duration.ts'
import { serializeSettings } from '../workers/serialize-settings.ts'
import { groupBy } from '../std/group-by.ts'
import { type AllowLimits, selectLimits } from './network/allow-limits.ts'
import type { AllowlistSettings } from './network/network-gate.ts'
import type { AgentTunnels } from './resume/agent-tunnels.ts'
import type { ServiceHealth } from './service/service-health.ts'
import type { ListenerConfig } from './settings.ts'

/** Timers can fire slightly early. */
const TIMER_MARGIN_MS = 50

/** An agent's HTTP, TCP or network listener. */
export interface AgentListener {
  /** Number of requests and connections in flight. */
  readonly exchangeCount: number
  readonly tunnels: Pick<
    AgentTunnels,
    | 'listWork'
    | 'isConnected'
    | 'connectedCount'
    | 'isOnOneNode'
    | 'nodes'
    | 'publicUrl'
    | 'lastError'
    | 'getRtts'
    | 'getSessions'
    | 'countUpstreams'
    | 'countWhileDraining'
    | 'start'
  >
  readonly service: Pick<ServiceHealth, 'isUp' | 'checkError' | 'probe'> | undefined
  /** HTTP listeners only: whether the service appears to reject the public Host header. */
  readonly isHostRejected?: boolean
  start(): void
  /** Network listeners only: applies a new allowlist immediately, including to open connections. */
  setAllowlist?(allowlistSettings: AllowlistSettings): void
  /** Starts resetting connections that the client has half-closed and that are idle. */
  reapAbandonedConnections(): void
  /** Stops accepting requests. Resolves once in-flight requests are done. */
  drain(): Promise<void>
  /** Aborts all in-flight requests. */
  close(): void
}

/** A listener and its endpoint, as read by the metrics, the status page and the screen. */
export interface ActiveListener {
  readonly endpointId: string
  readonly config: ListenerConfig
  readonly listener: Pick<AgentListener, 'tunnels' | 'service' | 'isHostRejected'>
}

/** Provides a listener's ID, and is notified when the server accepts or rejects the listener. */
export interface AgentListenerHandler {
  /** The ID that identifies this listener to the nodes. */
  readonly listenerId: string
  onConnected(): void
  /** Called when the server permanently rejects the listener. */
  onRejected(): void
}

export interface ListenerSetOptions {
  readonly create: (config: ListenerConfig, handler: AgentListenerHandler) => AgentListener
  readonly logger: Logger
  /** Returns the grace period for a removed listener's in-flight requests. */
  readonly graceMs: () => number
  /** Whether refused listeners are replaced, after a backoff and on each reload. */
  readonly retriesRefused: boolean
  /** Returns the rest of the enrollment's own backoff, or 0. */
  readonly getTokenDelayMs: () => number
  /** Called when the server has rejected every listener, unless they are retried. */
  readonly onAllRejected: () => void
}

/** A running listener and its configuration. */
interface ListenerEntry {
  config: ListenerConfig
  readonly listener: AgentListener
  readonly listenerId: string
  /** Resolves once the server has accepted or rejected the listener. */
  readonly settled: Promise<void>
  isRefused: boolean
}

/**
 * Keeps an agent's listeners in sync with its configuration. Unchanged listeners keep running, new
 * ones start, and removed ones drain. A changed listener is replaced, and its replacement connects
 * first so that the endpoint is never without a listener. If the service address is unchanged, the
 * replacement inherits the listener ID, which preserves session affinity.
 *
 * Network allowlist changes apply to every running listener immediately, without waiting for a
 * replacement to connect.
 */
export class ListenerSet {
  private readonly options: ListenerSetOptions
  private entries: readonly ListenerEntry[] = []
  /** Removed listeners that are still draining, mapped to their endpoint IDs. */
  private readonly drainingListeners = new Map<AgentListener, string>()
  private readonly retryBackoff = new Backoff(REFUSED_AGENT_BACKOFF, Math.random)
  private retryTimer: NodeJS.Timeout | undefined = undefined
  private isStopping = false
  /** The listeners of the last applied configuration. */
  private configs: readonly ListenerConfig[] = []
  private allowLimits: AllowLimits = {}

  constructor(options: ListenerSetOptions) {
    this.options = options
  }

  get exchangeCount(): number {
    return this.getAllListeners().reduce((sum, { exchangeCount }) => sum + exchangeCount, 0)
  }

  /** True if every listener has a tunnel. */
  get areConnected(): boolean {
    return (
      this.entries.length > 0 && this.entries.every(({ listener }) => listener.tunnels.isConnected)
    )
  }

  /** The listeners in the current configuration. */
  get activeListeners(): readonly ActiveListener[] {
    return this.entries.map(({ config, listener }) => {
      return { endpointId: config.endpointId, config, listener }
    })
  }

  /** Starts and removes listeners to match `configs`. */
  configure(configs: readonly ListenerConfig[]): void {
    clearTimeout(this.retryTimer)
    this.retryTimer = undefined
    const { retriesRefused } = this.options
    const liveEntries = this.entries.filter(({ isRefused }) => !(isRefused && retriesRefused))
    const entriesByConfig = groupBy(liveEntries, ({ config }) => toConfigKey(config))
    const keptEntries = configs.map((config) => entriesByConfig.get(toConfigKey(config))?.shift())
    const keptSet = new Set(keptEntries)
    const removedEntries = this.entries.filter((entry) => !keptSet.has(entry))
    const predecessors = groupBy(removedEntries, ({ config }) => toServiceKey(config))
    const addedEntries: ListenerEntry[] = []
    this.entries = configs.map((config, i) => {
      const existingEntry = keptEntries[i]
      if (existingEntry !== undefined) return Object.assign(existingEntry, { config })
      const predecessor = predecessors.get(toServiceKey(config))?.shift()
      const entry = this.create(config, predecessor?.listenerId ?? newListenerId())
      addedEntries.push(entry)
      return entry
    })
    for (const { listener } of addedEntries) listener.start()
    const successors = groupBy(addedEntries, ({ config }) => config.endpointId)
    for (const entry of removedEntries) {
      void this.drainAndClose(entry, successors.get(entry.config.endpointId) ?? [])
    }
    this.setConfigs(configs)
  }

  /**
   * Replaces `configure` while the agent stops. Applies the allowlists, and starts no listener.
   * Returns the listeners that must stop accepting requests, because they were removed or have a
   * new service or password.
   */
  restrict(configs: readonly ListenerConfig[]): AgentListener[] {
    const entriesByAccess = groupBy(this.entries, ({ config }) => toAccessKey(config))
    this.entries = configs.flatMap((config) => {
      const entry = entriesByAccess.get(toAccessKey(config))?.shift()
      return entry === undefined ? [] : Object.assign(entry, { config })
    })
    const removedEntries = [...entriesByAccess.values()].flat()
    for (const { listener, config } of removedEntries)
      this.drainingListeners.set(listener, config.endpointId)
    this.setConfigs(configs)
    return removedEntries.map(({ listener }) => listener)
  }

  /** Replaces the given limits immediately, also for open connections and draining listeners. */
  setAllowLimits(limits: AllowLimits): void {
    this.allowLimits = { ...this.allowLimits, ...limits }
    this.applyAllowlists()
  }

  /** Returns the configured listeners of each endpoint. */
  groupByEndpoint(): AgentListener[][] {
    const groups = groupBy(this.entries, ({ config }) => config.endpointId)
    return Array.from(groups.values(), (entries) => entries.map(({ listener }) => listener))
  }

  /** The listeners that a reload has removed, and that are still draining. */
  get removedListeners(): AgentListener[] {
    return [...this.drainingListeners.keys()]
  }

  stopRetrying(): void {
    this.isStopping = true
    clearTimeout(this.retryTimer)
  }

  close(): void {
    for (const listener of this.getAllListeners()) listener.close()
  }

  private getAllListeners(): AgentListener[] {
    return [...this.entries.map(({ listener }) => listener), ...this.drainingListeners.keys()]
  }

  private setConfigs(configs: readonly ListenerConfig[]): void {
    this.configs = configs
    this.applyAllowlists()
    for (const config of configs) {
      if (config.protocol !== 'network' || config.allow.length > 0) continue
      const logFields = { 'endpoint-id': config.endpointId }
      this.options.logger.warn('the allowlist is empty, so all targets are denied', logFields)
    }
  }

  /**
   * Applies the configured allowlists to all network listeners. A draining listener gets its
   * endpoint's current allowlist, or an empty one if the endpoint was removed.
   */
  private applyAllowlists(): void {
    const { configs, allowLimits } = this
    const endpointIds = new Set(configs.map(({ endpointId }) => endpointId))
    const networks = configs.flatMap((config) => (config.protocol === 'network' ? config : []))
    for (const { config, listener } of this.entries) {
      if (config.protocol !== 'network') continue
      const limits = selectLimits(allowLimits, config.endpointId, endpointIds)
      listener.setAllowlist?.({ ...config, limits })
    }
    for (const [listener, endpointId] of this.drainingListeners) {
      const networkConfigs = networks.filter((config) => config.endpointId === endpointId)
      listener.setAllowlist?.({
        allow: networkConfigs.flatMap(({ allow }) => allow),
        limits: selectLimits(allowLimits, endpointId, endpointIds),
        withholdAllow: networkConfigs.some(({ withholdAllow }) => withholdAllow),
      })
    }
  }

  private create(config: ListenerConfig, listenerId: string): ListenerEntry {
    let resolveSettled = (): void => {}
    const settled = new Promise<void>((resolve) => {
      resolveSettled = resolve
    })
    const handler: AgentListenerHandler = {
      listenerId,
      onConnected: () => {
        resolveSettled()
        if (this.retryTimer === undefined && this.areConnected) this.retryBackoff.reset()
      },
      onRejected: () => {
        entry.isRefused = true
        resolveSettled()
        if (this.options.retriesRefused) this.scheduleRetry()
        else if (this.entries.every(({ isRefused }) => isRefused)) this.options.onAllRejected()
      },
    }
    const listener = this.options.create(config, handler)
    const entry: ListenerEntry = { config, listener, listenerId, settled, isRefused: false }
    return entry
  }

  private scheduleRetry(): void {
    if (this.retryTimer !== undefined || this.isStopping) return
    const { logger, getTokenDelayMs } = this.options
    const tokenDelayMs = Math.round(getTokenDelayMs())
    const delayMs = tokenDelayMs > 0 ? tokenDelayMs + TIMER_MARGIN_MS : this.retryBackoff.nextMs()
    logger.warn('refused listeners will be restarted', { 'retry-in': formatDuration(delayMs) })
    const retry = (): void => this.configure(this.entries.map(({ config }) => config))
    this.retryTimer = setTimeout(retry, delayMs)
  }

  private async drainAndClose(
    { config, listener, isRefused }: ListenerEntry,
    successors: readonly ListenerEntry[],
  ): Promise<void> {
    const { logger, graceMs } = this.options
    const { endpointId } = config
    this.drainingListeners.set(listener, endpointId)
    await Promise.all(successors.map(async ({ settled }) => settled))
    if (!isRefused) logger.info('listener draining', { 'endpoint-id': endpointId })
    const graceTimer = setTimeout(() => listener.close(), graceMs())
    await listener.drain()
    clearTimeout(graceTimer)
    listener.close()
    this.drainingListeners.delete(listener)
  }
}

/** Serializes the settings that cannot change without replacing the listener. */
function toConfigKey(config: ListenerConfig): string {
  const staticConfig = { ...config, allow: [], withholdAllow: false }
  // Plain JSON.stringify redacts secrets, which would hide a changed secret.
  return JSON.stringify(serializeSettings(staticConfig))
}

/** Serializes the settings that decide who reaches which service, apart from the allowlist. */
function toAccessKey(config: ListenerConfig): string {
  const password = config.protocol === 'http' ? config.password.reveal() : ''
  return JSON.stringify([toServiceKey(config), config.protocol, password])
}

function toServiceKey({ endpointId, addr }: ListenerConfig): string {
  return JSON.stringify([endpointId, addr])
}
