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
/** How many tunnels one check asks to dial again. */
const REDIALS_MAX = 50

/**
 * Tells listeners which of their host names get no certificate. Each process answers from its own
 * settings and records, so a handshake waits for nobody.
 *
 * A notice travels in the handshake only. When many endpoints connect at once, the budget is used
 * up after their handshakes. Those without a place are then asked to dial again, which they do
 * before they leave their tunnel, and so they get the notice.
 */
export class ListenerAdvice {
  private readonly node: NodeServices
  private readonly primary: PrimaryServices | undefined
  /** That of a worker. */
  private reloaded: ServerConfig
  private readonly wanted = cachedByCost(() => new WantedNames(this.sources, Date.now()))
  private readonly budget = cachedByCost(() => recordedBudget(this.sources, Date.now()))
  /** The tunnels with names that have no place in the budget yet, but might get one. */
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

  /** A tunnel is connected. The returned call ends it. */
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

  /** The listener's names that nothing covers. A TCP listener does not ask for those of its id. */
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

  /** Whether the name needs a place in the budget. */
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
