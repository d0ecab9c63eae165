import type { RouteKey } from '#core/routing-table/route-key.ts'
import { memoizeByCost } from '#io/net/loop/memoize-by-cost.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import type {
  CertificateState,
  ListenerWithHosts,
  HostWithoutCertificate,
} from '../../ingress/certificates/port-tls.ts'
import type { ServerConfig } from '../../settings.ts'
import { isTcpOnly } from '../../tunnels/advertising/tcp-endpoint-advertiser.ts'
import type { Tunnel } from '../../tunnels/tunnel.ts'
import type { NodeServices, PrimaryServices } from '../feature.ts'
import { loadBudget } from './ordering/order-plan.ts'
import {
  isPublicName,
  createNameSources,
  WantedNames,
  type NameSources,
} from './ordering/wanted-names.ts'
import { CERTIFICATE_RECORD, PROGRESS_RECORD } from './records.ts'

const CHECK_INTERVAL_MS = 1_000
/** The maximum number of tunnels that are asked to reconnect in one check interval. */
const REDIALS_MAX = 50
/** A notice must fit in a header. */
const LISTED_NAMES_MAX = 10

/**
 * Notifies listeners of host names that will not get a certificate. Each process uses only its
 * local configuration and records, so a tunnel handshake never waits for another process or node.
 *
 * These notices can only be sent in the tunnel handshake. When many endpoints connect at once, the
 * weekly certificate budget may run out after their handshakes have completed. The affected
 * listeners are then asked to reconnect (make-before-break), and receive the notice in the new
 * handshake.
 */
export class CertificateNotices {
  private readonly node: NodeServices
  private readonly primary: PrimaryServices | undefined
  /** The most recently loaded configuration. Only used in workers. */
  private workerConfig: ServerConfig
  private readonly getWantedNames = memoizeByCost(() => new WantedNames(this.sources, Date.now()))
  private readonly getBudget = memoizeByCost(() => loadBudget(this.sources, Date.now()))
  /**
   * Tunnels whose host names are still waiting to be admitted under the weekly certificate budget.
   */
  private readonly pendingTunnels = new Map<Tunnel, readonly string[]>()
  private timer: NodeJS.Timeout | undefined

  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    this.node = node
    this.primary = primary
    this.workerConfig = node.config
  }

  reload(config: ServerConfig): void {
    this.workerConfig = config
  }

  findHostsWithoutCertificate(listener: ListenerWithHosts): HostWithoutCertificate[] {
    const { asked: requestedNames, unasked: unrequestedNames } = this.findUncoveredNames(listener)
    return [
      ...requestedNames.flatMap((host) => this.findSkipReason(host, listener) ?? []),
      ...unrequestedNames.map((host) => ({ host, notice: undefined, isFinal: true })),
    ]
  }

  getCertificateState(host: string, routeKey: RouteKey): CertificateState | undefined {
    if (!this.config.proxy.tls.acme) return undefined
    const { records } = this.node
    const names = [host, host.replace(/^[^.]+/, '*')]
    if (names.some((name) => this.isIssued(name))) return { certificate: 'ready' }
    const [order] = names.flatMap((name) => records.get(PROGRESS_RECORD, name)?.value ?? [])
    if (order !== undefined) return { certificate: order.failures > 0 ? 'failed' : 'pending' }
    if (this.getWantedNames().isCovered('proxy', host)) return { certificate: 'pending' }
    if (!isPublicName(host)) return { certificate: 'failed' }
    const skipped = this.findSkipReason(host, { routeKey })
    return { certificate: skipped ? 'failed' : 'pending', certificate_reason: skipped?.notice }
  }

  /** Called when a tunnel connects. Returns a function to call when the tunnel closes. */
  onTunnelOpened(tunnel: Tunnel): () => void {
    const supportsNotices = tunnel.isMakeBeforeBreak && tunnel.announcement.features.has('notices')
    const names = (supportsNotices ? this.findUncoveredNames(tunnel).asked : []).filter(
      (name) => this.isNewName(name) && this.findSkipReason(name, tunnel) === undefined,
    )
    if (names.length > 0) {
      this.pendingTunnels.set(tunnel, names)
      this.timer ??= setTimeout(() => this.checkPendingTunnels(), CHECK_INTERVAL_MS).unref()
    }
    return () => void this.pendingTunnels.delete(tunnel)
  }

  private get config(): ServerConfig {
    return this.primary?.configuration.effective ?? this.workerConfig
  }

  private get sources(): NameSources {
    return createNameSources(this.node, this.config)
  }

  /**
   * Returns the listener's host names that no certificate covers. A TCP-only listener does not
   * request certificates for the names derived from its endpoint ID.
   */
  private findUncoveredNames({ routeKey, hosts, announcement }: ListenerWithHosts) {
    if (!this.config.proxy.tls.acme || announcement.features.has('serves-tls')) {
      return { asked: [], unasked: [] }
    }
    const wantedNames = this.getWantedNames()
    const isUncovered = (name: string) =>
      isPublicName(name) &&
      !wantedNames.isCovered('proxy', name) &&
      !this.node.records.get(CERTIFICATE_RECORD, name)
    const claimedNames = hosts.filter((host) => this.node.shareDomain.allows(host, routeKey))
    const explicitNames = [...claimedNames, ...wantedNames.getConfiguredHosts(routeKey)].filter(
      isUncovered,
    )
    const derivedNames = wantedNames.getEndpointNames(routeKey).filter(isUncovered)
    if (!isTcpOnly(announcement))
      return { asked: [...new Set([...derivedNames, ...explicitNames])], unasked: [] }
    return {
      asked: explicitNames,
      unasked: derivedNames.filter((name) => !explicitNames.includes(name)),
    }
  }

  private findSkipReason(
    host: string,
    { routeKey }: Pick<ListenerWithHosts, 'routeKey'>,
  ): HostWithoutCertificate | undefined {
    const ineligibleReason = this.getWantedNames().getIneligibleReason(host)
    if (ineligibleReason !== undefined) {
      return {
        host,
        notice: `${host} cannot get a certificate: ${ineligibleReason}`,
        isFinal: true,
      }
    }
    if (!this.isNewName(host)) return undefined
    const [budget, owner] = [this.getBudget(), this.getWantedNames().getOwner(routeKey)]
    const deferral = budget.findDeferral(host, owner)
    if (deferral === undefined) return undefined
    const { reason, retryAtMs } = deferral
    const retryClause = retryAtMs === undefined ? '' : ` before ${formatTimestamp(retryAtMs)}`
    const reusable = this.describeIssuedNames(budget.listAccountNames(host, owner))
    const notice = `${host} cannot get a certificate${retryClause}: ${reason}${reusable}`
    return { host, notice, isFinal: retryAtMs === undefined }
  }

  /** Names the hosts that an account can reuse without a new order. */
  private describeIssuedNames(names: readonly string[]): string {
    const labels = names
      .filter((name) => this.isIssued(name))
      .map((name) => name.replace(/\..*/, ''))
      .toSorted()
    if (labels.length === 0) return ''
    const rest =
      labels.length > LISTED_NAMES_MAX ? ` and ${labels.length - LISTED_NAMES_MAX} more` : ''
    const list = labels.slice(0, LISTED_NAMES_MAX).join(', ')
    return `. Your names that already have a certificate: ${list}${rest}`
  }

  private isIssued(name: string): boolean {
    return (this.node.records.get(CERTIFICATE_RECORD, name)?.value.notAfterMs ?? 0) > Date.now()
  }

  /**
   * Whether the host name has no certificate and has not been counted against the weekly
   * certificate budget yet.
   */
  private isNewName(name: string): boolean {
    const { records } = this.node
    if (records.get(CERTIFICATE_RECORD, name) !== undefined) return false
    return records.get(PROGRESS_RECORD, name)?.value.directory !== this.config.acme.directory
  }

  private checkPendingTunnels(): void {
    let redialCount = 0
    for (const [tunnel, names] of this.pendingTunnels) {
      const hasSkippedHost = names.some((name) => this.findSkipReason(name, tunnel) !== undefined)
      if (hasSkippedHost || !names.some((name) => this.isNewName(name)))
        this.pendingTunnels.delete(tunnel)
      if (!hasSkippedHost || !tunnel.isActive) continue
      this.node.upstream.tunnels.redial({ reason: 'has-notice', tunnel })
      if (++redialCount >= REDIALS_MAX) break
    }
    if (this.pendingTunnels.size > 0) this.timer?.refresh()
    else this.timer = undefined
  }
}
