import { cachedByCost } from '../../../net/loop/cached-by-cost.ts'
import { timeText } from '../../admin/api/schema.ts'
import type { CertifiedListener, UncertifiedHost } from '../../certificates/port-tls.ts'
import type { ServerConfig } from '../../settings.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'
import { isTcpOnly } from '../../tunnels/tcp-notices.ts'
import type { Tunnel } from '../../tunnels/tunnel.ts'
import type { NodeServices, PrimaryServices } from '../feature.ts'
import { recordedBudget } from './ordering/order-plan.ts'
import { isPublic, nameSources, WantedNames, type NameSources } from './ordering/wanted-names.ts'
import { CERTIFICATE, PROGRESS } from './records.ts'

const CHECK_MS = 1_000
/** The maximum number of tunnels asked to reconnect per check. */
const REDIALS_MAX = 50

/**
 * Tells listeners which of their host names will not get a certificate. Each process decides from
 * its local configuration and records, so a handshake never waits for another process or node.
 *
 * Notices can only be sent in the handshake. When many endpoints connect at once, the weekly budget
 * may run out after their handshakes have completed. Listeners that did not fit into the budget are
 * then asked to reconnect. They open the new tunnel before closing the old one, and get the notice
 * in its handshake.
 */
export class ListenerAdvice {
  private readonly node: NodeServices
  private readonly primary: PrimaryServices | undefined
  /** The most recently loaded configuration. Only used in workers. */
  private reloaded: ServerConfig
  private readonly wanted = cachedByCost(() => new WantedNames(this.sources, Date.now()))
  private readonly budget = cachedByCost(() => recordedBudget(this.sources, Date.now()))
  /** Tunnels with host names that are not yet admitted to the weekly budget, but still might be. */
  private readonly waiting = new Map<Tunnel, readonly string[]>()
  private timer: NodeJS.Timeout | undefined

  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    this.node = node
    this.primary = primary
    this.reloaded = node.config
  }

  reload(config: ServerConfig): void {
    this.reloaded = config
  }

  uncertified(listener: CertifiedListener): UncertifiedHost[] {
    const { asked, unasked } = this.namesOf(listener)
    return [
      ...asked.flatMap((host) => this.refusalOf(host, listener) ?? []),
      ...unasked.map((host) => ({ host, notice: undefined, isFinal: true })),
    ]
  }

  /** Called when a tunnel connects. Returns a function to call when the tunnel closes. */
  opened(tunnel: Tunnel): () => void {
    const readsNotices = tunnel.movesFirst && tunnel.agent.features.has('notices')
    const names = (readsNotices ? this.namesOf(tunnel).asked : []).filter(
      (name) => this.isNew(name) && this.refusalOf(name, tunnel) === undefined,
    )
    if (names.length > 0) {
      this.waiting.set(tunnel, names)
      this.timer ??= setTimeout(() => this.check(), CHECK_MS).unref()
    }
    return () => void this.waiting.delete(tunnel)
  }

  private get config(): ServerConfig {
    return this.primary?.configuration.inForce ?? this.reloaded
  }

  private get sources(): NameSources {
    return nameSources(this.node, this.config)
  }

  /**
   * Returns the listener's host names that no certificate covers. A TCP-only listener does not
   * request certificates for the names derived from its endpoint ID.
   */
  private namesOf({ routeKey, hosts, agent }: CertifiedListener) {
    if (!this.config.proxy.tls.acme || agent.features.has('serves-tls')) {
      return { asked: [], unasked: [] }
    }
    const wanted = this.wanted()
    const isBare = (name: string) =>
      isPublic(name) &&
      !wanted.isCovered('proxy', name) &&
      !this.node.records.get(CERTIFICATE, name)
    const named = [...hosts, ...wanted.hostsInRules(routeKey)].filter(isBare)
    const byId = wanted.namesOfEndpoint(routeKey).filter(isBare)
    if (!isTcpOnly(agent)) return { asked: [...new Set([...byId, ...named])], unasked: [] }
    return { asked: named, unasked: byId.filter((name) => !named.includes(name)) }
  }

  private refusalOf(host: string, { routeKey }: CertifiedListener): UncertifiedHost | undefined {
    const obstacle = this.wanted().obstacleTo(host)
    if (obstacle !== undefined) {
      return { host, notice: `${host} gets no certificate: ${obstacle}`, isFinal: true }
    }
    if (!this.isNew(host)) return undefined
    const deferral = this.budget().deferralOf(host, splitRouteKey(routeKey).tenantId)
    if (deferral === undefined) return undefined
    const { reason, untilMs } = deferral
    const before = untilMs === undefined ? '' : ` before ${timeText(untilMs)}`
    const notice = `${host} gets no certificate${before}: ${reason}`
    return { host, notice, isFinal: untilMs === undefined }
  }

  /** Whether the name still has to be admitted to the weekly budget. */
  private isNew(name: string): boolean {
    const { records } = this.node
    if (records.get(CERTIFICATE, name) !== undefined) return false
    return records.get(PROGRESS, name)?.value.directory !== this.config.acme.directory
  }

  private check(): void {
    let redials = 0
    for (const [tunnel, names] of this.waiting) {
      const isRefused = names.some((name) => this.refusalOf(name, tunnel) !== undefined)
      if (isRefused || !names.some((name) => this.isNew(name))) this.waiting.delete(tunnel)
      if (!isRefused || !tunnel.isStaying) continue
      this.node.upstream.tunnels.redial({ reason: 'has-notice', tunnel })
      if (++redials >= REDIALS_MAX) break
    }
    if (this.waiting.size > 0) this.timer?.refresh()
    else this.timer = undefined
  }
}
