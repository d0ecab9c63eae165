import type { RefusalCounts } from '#io/auth/gates/port-gate.ts'
import { HostAllowList } from '#io/net/http/host-allow-list.ts'
import { OriginCheck } from '#io/net/http/origin-check.ts'
import type { ServerConfig } from '../settings.ts'

/**
 * Protects a node's ports from cross-site browser requests by checking the Origin and Host headers.
 */
export class WebPageGuard {
  readonly proxyOriginCheck: OriginCheck
  readonly upstreamOriginCheck: OriginCheck
  adminHosts: HostAllowList
  private readonly refusals: RefusalCounts

  constructor(config: ServerConfig, refusals: RefusalCounts) {
    this.refusals = refusals
    const createOriginCheck = (port: 'proxy' | 'upstream') =>
      new OriginCheck({
        allowed: config[port].allowedOrigins,
        settingName: `${port}.allowed_origins`,
        allowedHosts: new HostAllowList([], getConfiguredHosts(config)),
        onRejected: () => refusals.withLabels(port, 'foreign-origin').inc(),
      })
    this.proxyOriginCheck = createOriginCheck('proxy')
    this.upstreamOriginCheck = createOriginCheck('upstream')
    this.adminHosts = new HostAllowList(config.admin.hosts, getConfiguredHosts(config))
  }

  /** Applies the allowlists from a reloaded configuration. */
  reload(config: ServerConfig): void {
    this.proxyOriginCheck.configure(config.proxy.allowedOrigins)
    this.upstreamOriginCheck.configure(config.upstream.allowedOrigins)
    this.adminHosts = new HostAllowList(config.admin.hosts, getConfiguredHosts(config))
  }

  /** Returns whether `host` is allowed on the admin port, and counts the rejection if it is not. */
  readonly isAdminHost = (host: string): boolean => {
    const isAllowed = this.adminHosts.includes(host)
    if (!isAllowed) this.refusals.withLabels('admin', 'foreign-host').inc()
    return isAllowed
  }
}

/**
 * Returns the hosts of the bind and advertise addresses. Other nodes use these names to forward
 * status requests.
 */
function getConfiguredHosts({ proxy, upstream, admin }: ServerConfig): string[] {
  return [proxy, upstream, admin].flatMap(({ bindAddr, advertiseAddr }) =>
    [bindAddr, advertiseAddr].flatMap((address) => (address === undefined ? [] : [address.host])),
  )
}
