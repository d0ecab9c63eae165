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
    const check = (port: 'proxy' | 'upstream') =>
      new OriginCheck({
        allowed: config[port].allowedOrigins,
        setting: `${port}.allowed_origins`,
        hosts: new HostNames([], ownHosts(config)),
        refused: () => refusals.with(port, 'foreign-origin').inc(),
      })
    this.proxy = check('proxy')
    this.upstream = check('upstream')
    this.adminHosts = new HostNames(config.admin.hosts, ownHosts(config))
  }

  /** Applies the allowlists from a reloaded configuration. */
  reload(config: ServerConfig): void {
    this.proxy.configure(config.proxy.allowedOrigins)
    this.upstream.configure(config.upstream.allowedOrigins)
    this.adminHosts = new HostNames(config.admin.hosts, ownHosts(config))
  }

  /** Returns whether `host` is allowed on the admin port, and counts the rejection if it is not. */
  readonly isAdminHost = (host: string): boolean => {
    const isOwn = this.adminHosts.includes(host)
    if (!isOwn) this.refusals.with('admin', 'foreign-host').inc()
    return isOwn
  }
}

/**
 * Returns the hosts of the bind and advertise addresses. Other nodes use these names to forward
 * status requests.
 */
function ownHosts({ proxy, upstream, admin }: ServerConfig): string[] {
  return [proxy, upstream, admin].flatMap(({ bindAddr, advertiseAddr }) =>
    [bindAddr, advertiseAddr].flatMap((address) => (address === undefined ? [] : [address.host])),
  )
}
