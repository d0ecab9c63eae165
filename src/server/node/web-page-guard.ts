import type { RefusalCounts } from '../../auth/port-gate.ts'
import { HostNames } from '../../net/http/host-names.ts'
import { OriginCheck } from '../../net/http/origin-check.ts'
import type { ServerConfig } from '../settings.ts'

/**
 * Protects a node's ports from cross-site browser requests by checking the Origin and Host headers.
 */
export class WebPageGuard {
  readonly proxy: OriginCheck
  readonly upstream: OriginCheck
  private readonly refusals: RefusalCounts
  private adminHosts: HostNames

  constructor(config: ServerConfig, refusals: RefusalCounts) {
    this.refusals = refusals
    const createOriginCheck = (port: 'proxy' | 'upstream') =>
      new OriginCheck({
        allowed: config[port].allowedOrigins,
        setting: `${port}.allowed_origins`,
        hosts: new HostNames([], getConfiguredHosts(config)),
        onRejected: () => refusals.with(port, 'foreign-origin').inc(),
      })
    this.proxy = createOriginCheck('proxy')
    this.upstream = createOriginCheck('upstream')
    this.adminHosts = new HostNames(config.admin.hosts, getConfiguredHosts(config))
  }

  /** Applies the allowlists from a reloaded configuration. */
  reload(config: ServerConfig): void {
    this.proxy.configure(config.proxy.allowedOrigins)
    this.upstream.configure(config.upstream.allowedOrigins)
    this.adminHosts = new HostNames(config.admin.hosts, getConfiguredHosts(config))
  }

  /** Returns whether `host` is allowed on the admin port, and counts the rejection if it is not. */
  readonly isAdminHost = (host: string): boolean => {
    const isAllowed = this.adminHosts.includes(host)
    if (!isAllowed) this.refusals.with('admin', 'foreign-host').inc()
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
