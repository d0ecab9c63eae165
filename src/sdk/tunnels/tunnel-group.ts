import { listenerAnnouncement } from './listener-announcement.ts'
import type { NodeFacts } from './node-facts.ts'
import { NodeSpread } from './node-spread.ts'
import type { PikoError } from '../connect/piko-error.ts'
import { ListenerTunnel } from './listener-tunnel.ts'
import type { ListenerTunnelOptions, ListenerTunnelHandler } from './listener-tunnel-options.ts'

/** How many tunnels a listener holds by default. */
export const DEFAULT_TUNNELS = 2

/** How many notices of nodes are remembered, so that each is logged once. */
const NOTICES_MAX = 16

const HOSTS_IGNORED = 'this node is too old for claimed hosts: they do not lead to the endpoint'

/** Dials that are not urgent are spread over this time, since many listeners dial together. */
const SPREAD_MS = 1_000
/** A tunnel that waited for the state of another tunnel dials within this time after a change. */
const HURRY_MS = 200

export interface TunnelGroupOptions extends ListenerTunnelOptions {
  /**
   * How many tunnels to open, each to a different node; at most as many as the cluster has nodes.
   */
  readonly tunnels?: number
}

/** The events of a group: like a tunnel's, but for all tunnels together. */
export interface TunnelGroupHandler extends ListenerTunnelHandler {
  /**
   * One tunnel was lost, refused or could not be opened; others may be open. Called before
   * `disconnected` and `refused`.
   */
  tunnelDown?(reason: PikoError): void
  /** A tunnel that was lost is open again. */
  reconnected?(): void
  /** All tunnels are open: as many as wanted, or as the cluster has nodes. */
  completed?(): void
}

/**
 * The tunnels of one listener, each to a different node of a cluster, so that the failure of a node
 * affects only the requests on that node.
 *
 *     first ──connected: "n1, of 3 nodes"──▶ the others open, avoiding n1
 *
 * The others need an open tunnel to know which node to avoid. When none is open, the first is
 * dialled at once and the others about a second later; a tunnel that reaches the node of another
 * one continues its search.
 *
 * The handler learns when the first tunnel opens and when the last one is lost. The Go Piko
 * does not name its node; there the group has one tunnel.
 */
export class TunnelGroup {
  private readonly options: TunnelGroupOptions
  private readonly handler: TunnelGroupHandler
  private readonly tunnels: ListenerTunnel[] = []
  private readonly openedBefore = new WeakSet<ListenerTunnel>()
  private readonly spread: NodeSpread
  private readonly notices = new Set<string>()
  /** The URL at which clients reach the endpoint; undefined when no node reported it. */
  publicUrl: string | undefined
  /** Whether other machines serve the endpoint, too; logged once. */
  private isShared = false
  private isUp = false
  private isLeaving = false
  private keepsAlive = true

  /** Throws a PikoError when the URL is invalid. */
  constructor(options: TunnelGroupOptions, handler: TunnelGroupHandler) {
    // The same for all tunnels and dials: nodes recognise the listener by it.
    this.options = {
      announcement: listenerAnnouncement(),
      ...options,
    }
    this.handler = handler
    this.spread = new NodeSpread(options.logger, { 'endpoint-id': options.endpointId })
    this.add()
  }

  /** Whether a tunnel is open. */
  get isConnected(): boolean {
    return this.tunnels.some(({ isConnected }) => isConnected)
  }

  /** The number of open tunnels. */
  get connectedCount(): number {
    return this.tunnels.filter(({ isConnected }) => isConnected).length
  }

  /** The round trip time of each open tunnel; `node` is '' with the Go Piko. */
  roundTrips(): { readonly node: string; readonly rttMs: number }[] {
    return this.tunnels.flatMap(({ node = '', rttMs }) =>
      rttMs === undefined ? [] : [{ node, rttMs }],
    )
  }

  /** The ids of the nodes that tunnels lead to. */
  get nodes(): readonly string[] {
    return this.tunnels.flatMap(({ node }) => (node === undefined ? [] : decoded(node)))
  }

  /** Whether all tunnels lead to one node although the cluster has more. */
  get isOnOneNode(): boolean {
    return this.spread.isOnOneNode
  }

  /** Connects, and reconnects until `drain`, `destroy` or a final refusal. */
  start(): void {
    for (const tunnel of this.tunnels) tunnel.start()
  }

  /** Accepts no more streams; resolves when the open ones are done. */
  async drain(): Promise<void> {
    this.leave()
    await Promise.all(this.tunnels.map(async (tunnel) => tunnel.drain()))
  }

  /** Ends everything at once. */
  destroy(): void {
    this.leave()
    for (const tunnel of this.tunnels) tunnel.destroy()
  }

  /** Whether the tunnels keep the process alive; at first they do. */
  keepAlive(keepsAlive: boolean): void {
    this.keepsAlive = keepsAlive
    for (const tunnel of this.tunnels) tunnel.keepAlive(keepsAlive)
  }

  private leave(): void {
    this.isLeaving = true
    this.spread.stop()
  }

  private add(): ListenerTunnel {
    const siblings = (): string[] => {
      return this.tunnels.flatMap((other) => (other === tunnel ? [] : (other.node ?? [])))
    }
    // Only while tunnels are missing: existing ones search for nodes themselves.
    const wantsNodes = (): number => (this.tunnels.length < this.wanted ? this.wanted : 0)
    const extraDelayMs = (): number => this.extraDelayMs(tunnel)
    const tunnel: ListenerTunnel = new ListenerTunnel(
      { ...this.options, wantsNodes, siblings, extraDelayMs },
      this.handlerOf(() => tunnel),
    )
    tunnel.keepAlive(this.keepsAlive)
    this.tunnels.push(tunnel)
    return tunnel
  }

  private handlerOf(tunnel: () => ListenerTunnel): ListenerTunnelHandler {
    return {
      accepted: (...accepted) => this.handler.accepted(...accepted),
      connected: () => this.connected(tunnel()),
      clusterSized: () => this.updateSpread(tunnel()),
      answered: (facts) => this.answered(facts),
      disconnected: (reason, retryMs) => this.disconnected(tunnel(), reason, retryMs),
      refused: (reason) => this.refused(tunnel(), reason),
    }
  }

  private get wanted(): number {
    return this.options.tunnels ?? DEFAULT_TUNNELS
  }

  private connected(tunnel: ListenerTunnel): void {
    const others = this.tunnels.filter((other) => other !== tunnel)
    for (const other of others) {
      other.retireOldSessions()
      other.hurry(HURRY_MS, true)
    }
    const count = Math.min(this.wanted, tunnel.nodeCount)
    while (!this.isLeaving && this.tunnels.length < count) this.add().start()
    this.updateSpread(tunnel)
    if (this.openedBefore.has(tunnel)) this.handler.reconnected?.()
    this.openedBefore.add(tunnel)
    const isFirst = !this.isUp
    this.isUp = true
    if (isFirst) this.handler.connected()
    if (this.connectedCount >= count) this.handler.completed?.()
  }

  /** Logs each fact once, although each tunnel receives it at each connect. */
  private answered({ notice, publicUrl, otherMachines, features }: NodeFacts): void {
    this.publicUrl = publicUrl
    const { hosts = [] } = this.options
    if (hosts.length > 0 && !features.has('claimed-hosts')) this.warnOnce(HOSTS_IGNORED)
    if (otherMachines > 0 && !this.isShared) {
      this.isShared = true
      this.options.logger?.info('other machines serve the endpoint, too, and share its requests', {
        'endpoint-id': this.options.endpointId,
        'other-machines': otherMachines,
      })
    }
    if (notice !== undefined) this.warnOnce(notice)
  }

  private warnOnce(notice: string): void {
    if (this.notices.has(notice) || this.notices.size >= NOTICES_MAX) return
    this.notices.add(notice)
    const { logger, endpointId } = this.options
    logger?.warn('notice of a node', { 'endpoint-id': endpointId, notice })
  }

  private disconnected(tunnel: ListenerTunnel, reason: PikoError, retryMs: number): void {
    this.handler.tunnelDown?.(reason)
    this.updateSpread(tunnel)
    if (this.isConnected) return
    const [first] = this.tunnels
    // The first tunnel waited only because another one was open.
    if (this.isUp && first !== tunnel) first?.hurry(HURRY_MS, false)
    this.isUp = false
    this.handler.disconnected(reason, retryMs)
  }

  /**
   * A tunnel that was lost while another is open waits a random time: the tunnels of many listeners
   * may have been lost together. When none is open, the others wait until the first could connect.
   */
  private extraDelayMs(tunnel: ListenerTunnel): number {
    const random = Math.random()
    if (this.tunnels.some((other) => other !== tunnel && other.isConnected)) {
      return random * SPREAD_MS
    }
    const [first] = this.tunnels
    return tunnel === first || first?.isFailing === true ? 0 : (0.5 + random) * SPREAD_MS
  }

  private updateSpread({ nodeCount }: ListenerTunnel): void {
    if (this.isLeaving) return
    const nodes = this.tunnels.flatMap(({ node }) => node ?? [])
    this.spread.update(nodes, nodeCount, this.wanted)
  }

  /** A refused tunnel is removed; the listener was refused when none is left. */
  private refused(tunnel: ListenerTunnel, reason: PikoError): void {
    this.handler.tunnelDown?.(reason)
    this.tunnels.splice(this.tunnels.indexOf(tunnel), 1)
    if (this.tunnels.length === 0) this.handler.refused(reason)
  }
}

function decoded(node: string): string {
  try {
    return decodeURIComponent(node)
  } catch {
    return node
  }
}
