import { newListenerId } from '#sdk/tunnels/listener-announcement.ts'
import type { Logger } from '#io/log/logger.ts'
import { Backoff, REFUSED_AGENT_BACKOFF } from '#std/backoff.ts'
import { formatDuration } from '#std/duration.ts'
import { describeError } from '#std/errors.ts'
import { groupBy } from '#std/group-by.ts'
import { mayRemoveAccess, toAccessKey, toConfigKey, toServiceKey } from './listener-comparison.ts'
import { type AllowLimits, selectLimits } from './network/allow-limits.ts'
import type { AllowlistSettings } from './network/network-gate.ts'
import type { AgentTunnels } from './resume/agent-tunnels.ts'
import type { ServiceHealth } from './service/service-health.ts'
import type { ServiceHints } from './service/service-hints.ts'
import type { WebSocketOriginCheck } from './service/websocket-origin-check.ts'
import type { ListenerConfig } from './settings.ts'

/** Timers can fire slightly early. */
const TIMER_MARGIN_MS = 50
/** A replacement that has not connected after this time is treated like a refused one. */
const REPLACEMENT_TIMEOUT_MS = 60_000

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
    | 'usesPreviousToken'
    | 'getRtts'
    | 'getSessions'
    | 'countUpstreams'
    | 'countWhileDraining'
    | 'start'
  >
  readonly service: Pick<ServiceHealth, 'isUp' | 'checkError' | 'probe'> | undefined
  /** HTTP listeners only: whether the service appears to reject the public Host header. */
  readonly isHostRejected?: boolean
  /** HTTP listeners only. */
  readonly hints?: ServiceHints
  /** HTTP listeners only. */
  readonly webSocketCheck?: WebSocketOriginCheck
  start(): void
  /** Network listeners only: applies a new allowlist immediately, including to open connections. */
  setAllowlist?(allowlistSettings: AllowlistSettings): void
  /** Ends what a shutdown must not wait for: late uploads, and idle half-closed connections. */
  prepareShutdown(): void
  /** Stops accepting requests. Resolves once in-flight requests are done. */
  drain(): Promise<void>
  /** Aborts all in-flight requests. */
  close(): void
}

/** A listener and its endpoint, as read by the metrics, the status page and the screen. */
export interface ActiveListener {
  readonly endpointId: string
  readonly config: ListenerConfig
  readonly listener: Pick<
    AgentListener,
    'tunnels' | 'service' | 'isHostRejected' | 'hints' | 'webSocketCheck'
  >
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
  /** Whether refused listeners are retried after a backoff. A reload always retries them. */
  readonly retriesRefused: boolean
  /** Returns the rest of the enrollment's own backoff, or 0. */
  readonly getTokenDelayMs: () => number
  /** Called when the server has rejected every listener, and the agent should exit. */
  readonly onAllRejected: () => void
}

/** A running listener and its configuration. */
interface ListenerEntry {
  config: ListenerConfig
  readonly listener: AgentListener
  readonly listenerId: string
  /** Whether a reload added the listener after the agent had connected. */
  readonly isFromReload: boolean
  hasConnected: boolean
  isRefused: boolean
}

/** The state of a changed listener that keeps serving until its replacements have connected. */
interface Handover {
  successors: readonly ListenerEntry[]
  isOverdue: boolean
  readonly timer: NodeJS.Timeout
}

/**
 * Keeps an agent's listeners in sync with its configuration. Unchanged listeners keep running, new
 * ones start, and removed ones drain. A changed listener is replaced, and its replacement connects
 * first so that the endpoint is never without a listener. If the service address is unchanged, the
 * replacement inherits the listener ID, which preserves session affinity. If the server refuses the
 * replacement, the old listener keeps serving, unless the change may remove access.
 *
 * Network allowlist changes apply to every running listener immediately, without waiting for a
 * replacement to connect.
 */
export class ListenerSet {
  private readonly options: ListenerSetOptions
  private entries: readonly ListenerEntry[] = []
  private readonly handovers = new Map<ListenerEntry, Handover>()
  /** Removed listeners that are in a handover or draining, mapped to their endpoint IDs. */
  private readonly drainingListeners = new Map<AgentListener, string>()
  private readonly retryBackoff = new Backoff(REFUSED_AGENT_BACKOFF, Math.random)
  private retryTimer: NodeJS.Timeout | undefined
  private hasConnected = false
  private hasReloadedWhileWorking = false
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
      this.entries.length > 0 &&
      this.activeListeners.every(({ listener }) => listener.tunnels.isConnected)
    )
  }

  /** True while the server refuses a listener or token that a reload brought. */
  get isReloadRefused(): boolean {
    return this.entries.some(
      (entry) =>
        (entry.isRefused && isUnconfirmed(entry)) || entry.listener.tunnels.usesPreviousToken,
    )
  }

  /** The listeners in the current configuration, or the old ones that serve in their place. */
  get activeListeners(): readonly ActiveListener[] {
    const fallbacks = this.findFallbacks()
    return this.entries.map((entry) => {
      const { config, listener } = fallbacks.get(entry) ?? entry
      return { endpointId: config.endpointId, config, listener }
    })
  }

  /**
   * Starts and removes listeners to match `configs`. Throws if a listener cannot be created, in
   * which case nothing has changed.
   */
  configure(configs: readonly ListenerConfig[]): void {
    const oldEntries = [...this.entries, ...this.handovers.keys()]
    const liveEntries = oldEntries.filter(({ isRefused }) => !isRefused)
    const entriesByConfig = groupBy(liveEntries, ({ config }) => toConfigKey(config))
    const keptEntries = configs.map((config) =>
      entriesByConfig.size === 0 ? undefined : entriesByConfig.get(toConfigKey(config))?.shift(),
    )
    const keptSet = new Set(keptEntries)
    const removedEntries = oldEntries.filter((entry) => !keptSet.has(entry))
    const addedConfigs = configs.filter((_, i) => keptEntries[i] === undefined)
    const addedEntries = this.createAll(addedConfigs, removedEntries)

    clearTimeout(this.retryTimer)
    this.retryTimer = undefined
    this.hasReloadedWhileWorking = this.hasConnected
    let addedIndex = 0
    this.entries = configs.map((config, i) =>
      Object.assign(keptEntries[i] ?? (addedEntries[addedIndex++] as ListenerEntry), { config }),
    )
    for (const entry of this.entries) this.reinstate(entry)
    const successors = groupBy(addedEntries, ({ config }) => config.endpointId)
    for (const entry of removedEntries) {
      const handover = this.handovers.get(entry) ?? this.startHandover(entry)
      handover.successors = [
        ...handover.successors.filter((successor) => keptSet.has(successor)),
        ...(successors.get(entry.config.endpointId) ?? []),
      ]
    }
    this.setConfigs(configs)
    for (const { listener } of addedEntries) listener.start()
    this.finishHandovers()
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

  /** Stops retrying, and lets old listeners take the place of their refused replacements. */
  beginShutdown(): void {
    this.isStopping = true
    clearTimeout(this.retryTimer)
    const fallbacks = this.findFallbacks()
    this.entries = this.entries.map((entry) => {
      const fallback = fallbacks.get(entry)
      if (fallback === undefined) return entry
      entry.listener.close()
      this.reinstate(fallback)
      return Object.assign(fallback, { config: entry.config })
    })
    // The shutdown drains the remaining ones as `removedListeners`.
    for (const entry of this.handovers.keys()) this.deleteHandover(entry)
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

  /** Creates all of the listeners or none, without starting them. */
  private createAll(
    configs: readonly ListenerConfig[],
    removedEntries: readonly ListenerEntry[],
  ): ListenerEntry[] {
    const predecessors = groupBy(removedEntries, ({ config }) => toServiceKey(config))
    const entries: ListenerEntry[] = []
    try {
      for (const config of configs)
        entries.push(this.create(config, predecessors.get(toServiceKey(config))?.shift()))
    } catch (error) {
      for (const { listener } of entries) listener.close()
      throw error
    }
    return entries
  }

  private create(config: ListenerConfig, predecessor: ListenerEntry | undefined): ListenerEntry {
    const listenerId = predecessor?.listenerId ?? newListenerId()
    const listener = this.options.create(config, {
      listenerId,
      onConnected: () => this.onConnected(entry),
      onRejected: () => this.onRejected(entry),
    })
    const isRetry =
      predecessor?.isRefused === true && toConfigKey(predecessor.config) === toConfigKey(config)
    const isFromReload = isRetry ? isUnconfirmed(predecessor) : this.hasConnected
    const entry: ListenerEntry = {
      config,
      listener,
      listenerId,
      isFromReload,
      hasConnected: false,
      isRefused: false,
    }
    return entry
  }

  private onConnected(entry: ListenerEntry): void {
    entry.hasConnected = true
    this.hasConnected = true
    this.finishHandovers(entry.config.endpointId)
    // Listeners connect in order, so searching from the end avoids quadratic time at startup.
    const disconnected = this.entries.findLast(({ listener }) => !listener.tunnels.isConnected)
    if (disconnected === undefined) this.retryBackoff.reset()
  }

  private onRejected(entry: ListenerEntry): void {
    const { logger, retriesRefused, onAllRejected } = this.options
    const { endpointId } = entry.config
    entry.isRefused = true
    this.finishHandovers(endpointId)
    if (isUnconfirmed(entry)) {
      logger.error('reload not fully applied: the server refused a listener', {
        'endpoint-id': endpointId,
        'previous-listener-kept': this.findFallbacks(endpointId).has(entry),
      })
    }
    if (retriesRefused) return this.scheduleRetry()
    if (this.handovers.size > 0 || !this.entries.every(({ isRefused }) => isRefused)) return
    // After a reload, only the loss of a working listener ends the agent.
    if (entry.hasConnected || !this.hasReloadedWhileWorking) onAllRejected()
  }

  private scheduleRetry(): void {
    if (this.retryTimer !== undefined || this.isStopping) return
    const { logger, getTokenDelayMs } = this.options
    const tokenDelayMs = Math.round(getTokenDelayMs())
    const delayMs = tokenDelayMs > 0 ? tokenDelayMs + TIMER_MARGIN_MS : this.retryBackoff.nextMs()
    logger.warn('refused listeners will be restarted', { 'retry-in': formatDuration(delayMs) })
    this.retryTimer = setTimeout(() => this.retry(), delayMs)
  }

  private retry(): void {
    this.retryTimer = undefined
    try {
      this.configure(this.configs)
    } catch (error) {
      this.options.logger.error('refused listeners not restarted', { reason: describeError(error) })
      this.scheduleRetry()
    }
  }

  private startHandover(entry: ListenerEntry): Handover {
    const timer = setTimeout(() => {
      handover.isOverdue = true
      this.finishHandovers(entry.config.endpointId)
    }, REPLACEMENT_TIMEOUT_MS).unref()
    const handover: Handover = { successors: [], isOverdue: false, timer }
    this.handovers.set(entry, handover)
    this.drainingListeners.set(entry.listener, entry.config.endpointId)
    return handover
  }

  private deleteHandover(entry: ListenerEntry): void {
    clearTimeout(this.handovers.get(entry)?.timer)
    this.handovers.delete(entry)
  }

  /** Cancels a listener's removal. */
  private reinstate(entry: ListenerEntry): void {
    this.deleteHandover(entry)
    this.drainingListeners.delete(entry.listener)
  }

  /** Returns the handovers of one endpoint, or of all. */
  private getHandovers(endpointId?: string): [ListenerEntry, Handover][] {
    return [...this.handovers].filter(
      ([{ config }]) => endpointId === undefined || config.endpointId === endpointId,
    )
  }

  /** Drains the old listeners that neither wait for a replacement nor serve in place of one. */
  private finishHandovers(endpointId?: string): void {
    const fallbacks = new Set(this.findFallbacks(endpointId).values())
    for (const [entry, { successors, isOverdue }] of this.getHandovers(endpointId)) {
      const isPending = successors.some(
        ({ hasConnected, isRefused }) => !hasConnected && !isRefused,
      )
      if (fallbacks.has(entry) || (isPending && !isOverdue && !entry.isRefused)) continue
      this.deleteHandover(entry)
      void this.drainAndClose(entry)
    }
  }

  /** Maps replacements that have not connected to the old listeners that may serve instead. */
  private findFallbacks(endpointId?: string): Map<ListenerEntry, ListenerEntry> {
    const fallbacks = new Map<ListenerEntry, ListenerEntry>()
    for (const [entry, { successors }] of this.getHandovers(endpointId)) {
      if (!entry.hasConnected || entry.isRefused) continue
      const successor = successors.find(
        (next) =>
          !next.hasConnected && !fallbacks.has(next) && !mayRemoveAccess(entry.config, next.config),
      )
      if (successor !== undefined) fallbacks.set(successor, entry)
    }
    return fallbacks
  }

  private async drainAndClose({ config, listener, isRefused }: ListenerEntry): Promise<void> {
    const { logger, graceMs } = this.options
    const { endpointId } = config
    if (!isRefused) logger.info('listener draining', { 'endpoint-id': endpointId })
    const graceTimer = setTimeout(() => listener.close(), graceMs())
    await listener.drain()
    clearTimeout(graceTimer)
    listener.close()
    this.drainingListeners.delete(listener)
  }
}

/** Whether a reload added the listener, and the server has not accepted it yet. */
function isUnconfirmed({ isFromReload, hasConnected }: ListenerEntry): boolean {
  return isFromReload && !hasConnected
}
