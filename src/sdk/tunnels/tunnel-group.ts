import { buildAnnouncementHeaders } from './listener-announcement.ts'
import type { HandshakeInfo } from './handshake-info.ts'
import { NodeSpreadMonitor } from './node-spread-monitor.ts'
import { NodeWaitList } from './node-wait.ts'
import type { PikoError } from '../connect/piko-error.ts'
import { ListenerTunnel } from './listener-tunnel.ts'
import type { ListenerTunnelOptions, ListenerTunnelHandler } from './listener-tunnel-options.ts'
import type { Session } from '#core/yamux/session.ts'
import { isSlowKeepAlive } from '#core/protocol/idle-keep-alive.ts'
import { formatDuration } from '#std/duration.ts'

/** Default number of tunnels per listener. */
export const DEFAULT_TUNNELS = 2

/** How many node notices are remembered, so that each is logged only once. */
const NOTICES_MAX = 16

const HOSTS_IGNORED_WARNING =
  'this node does not support custom domains ("hosts"), so it will not route them to ' +
  'the endpoint'

/** Non-urgent dials are jittered over this time, since many listeners may dial at once. */
const JITTER_MS = 1_000
/**
 * Maximum delay before a waiting tunnel redials when another tunnel of the same listener connects
 * or disconnects.
 */
const EARLY_DIAL_MS = 200

export interface TunnelGroupOptions extends ListenerTunnelOptions {
  /**
   * Number of tunnels to open, each to a different node. Capped at the number of nodes in the
   * cluster.
   */
  readonly tunnels?: number
}

/** Receives a group's events, which are a tunnel's events aggregated over all its tunnels. */
export interface TunnelGroupHandler extends ListenerTunnelHandler {
  /**
   * Called when one tunnel is lost, rejected or fails to open, even if others are open. Precedes
   * `onDisconnected` and `onRejected`.
   */
  onTunnelDown?(reason: PikoError): void
  /** Called when a lost tunnel has reconnected. */
  onReconnected?(): void
  /** Called when all tunnels are open: the configured number, or one per node if that is fewer. */
  onAllConnected?(): void
}

/**
 * The tunnels of one listener. Each connects to a different node, so that a node failure affects
 * only the requests on that node.
 *
 *     primary tunnel ──connected to n1, 3 nodes──▶ additional tunnels open, avoiding n1
 *
 * The primary tunnel is the one at index 0. Additional tunnels need an open tunnel to know which
 * node to avoid. So when no tunnel is open, the primary dials immediately and the others about a
 * second later. A tunnel that reaches an already connected node redials.
 *
 * The handler gets `onConnected` when any tunnel opens while none was open, and `onDisconnected`
 * when none is left. A Go Piko server does not report a node ID, so the group opens only one tunnel
 * to it.
 */
export class TunnelGroup {
  private readonly options: TunnelGroupOptions
  private readonly handler: TunnelGroupHandler
  private readonly tunnels: ListenerTunnel[] = []
  private readonly previouslyConnected = new WeakSet<ListenerTunnel>()
  private readonly spreadMonitor: NodeSpreadMonitor
  private readonly loggedNotices = new Set<string>()
  /** The URL that clients use to reach the endpoint, or undefined if no node has reported it. */
  publicUrl: string | undefined
  /** Why a tunnel was last lost or failed to open. */
  lastError: PikoError | undefined
  /**
   * True once a node has reported that other machines also serve the endpoint. Used to log this
   * only once.
   */
  private hasLoggedOtherMachines = false
  private isUp = false
  private isClosing = false
  private keepsProcessAlive = true

  /** Throws a PikoError if the URL is invalid. */
  constructor(options: TunnelGroupOptions, handler: TunnelGroupHandler) {
    // All tunnels and dials share one announcement, because nodes identify the listener by it.
    this.options = {
      announcement: options.announcement ?? buildAnnouncementHeaders(),
      nodeWaitList: options.nodeWaitList ?? new NodeWaitList(),
      ...options,
    }
    this.handler = handler
    this.spreadMonitor = new NodeSpreadMonitor(options.logger, {
      'endpoint-id': options.endpointId,
    })
    this.addTunnel()
  }

  /** True if at least one tunnel is open. */
  get isConnected(): boolean {
    return this.tunnels.some(({ isConnected }) => isConnected)
  }

  /** True if the server rejected the configured token, and accepted the previous one. */
  get usesPreviousToken(): boolean {
    return this.options.tokenFallback?.isActive === true
  }

  /** The number of open tunnels. */
  get connectedCount(): number {
    return this.tunnels.filter(({ isConnected }) => isConnected).length
  }

  /**
   * Returns the RTT of each open tunnel. `node` is empty for a Go Piko server, which reports no
   * node ID.
   */
  getRtts(): { readonly node: string; readonly rttMs: number }[] {
    return this.tunnels.flatMap(({ node = '', rttMs }) =>
      rttMs === undefined ? [] : [{ node, rttMs }],
    )
  }

  /** The IDs of the nodes that the tunnels are connected to. */
  get nodes(): readonly string[] {
    return this.tunnels.flatMap(({ node }) => (node === undefined ? [] : decodeNodeId(node)))
  }

  /** True if all tunnels go to one node even though the cluster has more. */
  get isOnOneNode(): boolean {
    return this.spreadMonitor.isOnOneNode
  }

  /** Returns all open sessions, including those that are only finishing their streams. */
  getSessions(): Session[] {
    return this.tunnels.flatMap((tunnel) => tunnel.getSessions())
  }

  /** Asks a connected node for the endpoint's tunnel count. See `ListenerTunnel.countUpstreams`. */
  async countUpstreams(): Promise<number | undefined> {
    const tunnel = this.tunnels.find(({ isConnected }) => isConnected)
    return tunnel === undefined ? 0 : tunnel.countUpstreams()
  }

  /** After `drain`: the highest tunnel count that a node reports, or undefined if none responds. */
  async countWhileDraining(): Promise<number | undefined> {
    const responses = await Promise.all(this.tunnels.map(async (one) => one.countWhileDraining()))
    const counts = responses.filter((count) => count !== undefined)
    return counts.length === 0 ? undefined : Math.max(...counts)
  }

  /** Connects, even after `drain`. Reconnects until `drain`, `destroy` or a permanent rejection. */
  start(): void {
    for (const tunnel of this.tunnels) tunnel.start()
  }

  /** Stops accepting streams. Resolves once the open streams are done. */
  async drain(): Promise<void> {
    this.markClosing()
    await Promise.all(this.tunnels.map(async (tunnel) => tunnel.drain()))
  }

  /** Closes all tunnels and their streams immediately. */
  destroy(): void {
    this.markClosing()
    for (const tunnel of this.tunnels) tunnel.destroy()
  }

  /** Sets whether the tunnels keep the process alive, which they do by default. */
  setKeepsProcessAlive(keepsProcessAlive: boolean): void {
    this.keepsProcessAlive = keepsProcessAlive
    for (const tunnel of this.tunnels) tunnel.setKeepsProcessAlive(keepsProcessAlive)
  }

  private getEncodedNodes(excludedTunnel?: ListenerTunnel): string[] {
    return this.tunnels
      .map((tunnel) => (tunnel === excludedTunnel ? undefined : tunnel.node))
      .filter((node) => node !== undefined)
  }

  private markClosing(): void {
    this.isClosing = true
    this.spreadMonitor.stop()
  }

  private addTunnel(): ListenerTunnel {
    const siblings = (): string[] => this.getEncodedNodes(tunnel)
    // Ask to be notified of new nodes only while fewer tunnels exist than configured. A tunnel that
    // exists but is not connected already polls for new nodes.
    const wantsNodes = (): number =>
      this.tunnels.length < this.desiredTunnelCount ? this.desiredTunnelCount : 0
    const siblingRotationTimes = (): number[] =>
      this.tunnels.flatMap((other) => (other === tunnel ? [] : (other.rotatesAtMs ?? [])))
    const extraDelayMs = (): number => this.extraDelayMs(tunnel)
    const tunnel: ListenerTunnel = new ListenerTunnel(
      { wantsNodes, siblings, siblingRotationTimes, extraDelayMs, ...this.options },
      this.createHandler(() => tunnel),
    )
    tunnel.setKeepsProcessAlive(this.keepsProcessAlive)
    this.tunnels.push(tunnel)
    return tunnel
  }

  private createHandler(tunnel: () => ListenerTunnel): ListenerTunnelHandler {
    return {
      accepted: (...args) => this.handler.accepted(...args),
      onConnected: () => this.onConnected(tunnel()),
      onRotated: () => void this.addMissingTunnels(tunnel()),
      onClusterSizeReported: () => this.updateSpread(tunnel()),
      onHandshakeAccepted: (nodeInfo) => this.onHandshakeAccepted(nodeInfo),
      onDisconnected: (reason, retryMs) => this.onDisconnected(tunnel(), reason, retryMs),
      onRejected: (reason) => this.onRejected(tunnel(), reason),
    }
  }

  private get desiredTunnelCount(): number {
    return this.options.tunnels ?? DEFAULT_TUNNELS
  }

  /** Adds tunnels up to the cluster size that `tunnel` has learned. Returns the target count. */
  private addMissingTunnels(tunnel: ListenerTunnel): number {
    const count = Math.min(this.desiredTunnelCount, tunnel.nodeCount)
    while (!this.isClosing && this.tunnels.length < count) this.addTunnel().start()
    this.updateSpread(tunnel)
    return count
  }

  private onConnected(tunnel: ListenerTunnel): void {
    const siblingTunnels = this.tunnels.filter((other) => other !== tunnel)
    for (const other of siblingTunnels) {
      other.retireOldSessions()
      other.dialEarly(EARLY_DIAL_MS, true)
    }
    const count = this.addMissingTunnels(tunnel)
    if (this.previouslyConnected.has(tunnel)) this.handler.onReconnected?.()
    this.previouslyConnected.add(tunnel)
    const isFirstOpenTunnel = !this.isUp
    this.isUp = true
    if (isFirstOpenTunnel) this.handler.onConnected()
    if (this.connectedCount >= count) this.handler.onAllConnected?.()
  }

  /**
   * Stores the public URL and logs the node's warnings. Each warning is logged only once, although
   * every handshake repeats it.
   */
  private onHandshakeAccepted({
    notice,
    publicUrl,
    otherMachineCount,
    features,
    keepAliveMs,
  }: HandshakeInfo): void {
    this.publicUrl = publicUrl
    const { hosts = [] } = this.options
    if (hosts.length > 0 && !features.has('claimed-hosts')) this.warnOnce(HOSTS_IGNORED_WARNING)
    if (otherMachineCount > 0 && !this.hasLoggedOtherMachines) {
      this.hasLoggedOtherMachines = true
      this.options.logger?.info('other machines also serve this endpoint and share its requests', {
        'endpoint-id': this.options.endpointId,
        'other-machines': otherMachineCount,
      })
    }
    if (notice !== undefined) this.warnOnce(notice)
    this.checkGrantedKeepAlive(keepAliveMs)
  }

  private checkGrantedKeepAlive(grantedMs: number | undefined): void {
    const { keepAliveMs } = this.options
    if (!isSlowKeepAlive(keepAliveMs)) return
    if (grantedMs === undefined) {
      this.warnOnce('this node does not support connect.keep_alive, and pings at its own interval')
    } else if (grantedMs < Math.round(keepAliveMs)) {
      const limit = formatDuration(grantedMs)
      this.warnOnce(`upstream.limits.max_keep_alive limits connect.keep_alive to ${limit}`)
    }
  }

  private warnOnce(notice: string): void {
    if (this.loggedNotices.has(notice) || this.loggedNotices.size >= NOTICES_MAX) return
    this.loggedNotices.add(notice)
    const { logger, endpointId } = this.options
    logger?.warn('notice of a node', { 'endpoint-id': endpointId, notice })
  }

  private onDisconnected(tunnel: ListenerTunnel, reason: PikoError, retryMs: number): void {
    this.lastError = reason
    this.handler.onTunnelDown?.(reason)
    this.updateSpread(tunnel)
    if (this.isConnected) return
    const [primaryTunnel] = this.tunnels
    // The last open tunnel was lost, so the primary tunnel should stop waiting and redial now.
    if (this.isUp && primaryTunnel !== tunnel) primaryTunnel?.dialEarly(EARLY_DIAL_MS, false)
    this.isUp = false
    this.handler.onDisconnected(reason, retryMs)
  }

  /**
   * Returns an extra reconnect delay for a lost tunnel. If the listener has another open tunnel,
   * the delay is jitter, since many listeners may have lost tunnels at once. Otherwise the delay
   * lets the primary tunnel (index 0) connect before the others.
   */
  private extraDelayMs(tunnel: ListenerTunnel): number {
    const random = Math.random()
    if (this.tunnels.some((other) => other !== tunnel && other.isConnected)) {
      return random * JITTER_MS
    }
    const [primaryTunnel] = this.tunnels
    return tunnel === primaryTunnel || primaryTunnel?.isFailing === true
      ? 0
      : (0.5 + random) * JITTER_MS
  }

  private updateSpread({ nodeCount }: ListenerTunnel): void {
    if (this.isClosing) return
    this.spreadMonitor.update(this.getEncodedNodes(), nodeCount, this.desiredTunnelCount)
  }

  /**
   * Removes a permanently rejected tunnel. The listener is reported as rejected once its last
   * tunnel is rejected.
   */
  private onRejected(tunnel: ListenerTunnel, reason: PikoError): void {
    this.lastError = reason
    this.handler.onTunnelDown?.(reason)
    this.tunnels.splice(this.tunnels.indexOf(tunnel), 1)
    // A spare tunnel may be in a long backoff.
    for (const other of this.tunnels) other.dialEarly(EARLY_DIAL_MS, true)
    if (this.tunnels.length === 0) this.handler.onRejected(reason)
  }
}

function decodeNodeId(node: string): string {
  try {
    return decodeURIComponent(node)
  } catch {
    return node
  }
}
