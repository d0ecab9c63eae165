import { PUBLIC_URL_HEADER } from '#core/protocol/piko-headers.ts'
import { isHostLabel } from '#std/host-label.ts'
import { getTenantDomains } from '#io/auth/settings.ts'
import { ShareDomain } from '../../ingress/hosts/share-domain.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'

export interface PublicUrlOptions {
  /** `proxy.public_url`, such as `https://*.piko.example.com`. Empty if it is unset. */
  readonly publicUrl: string
  readonly shareDomain?: ShareDomain
  readonly tenants: { get(id: string): { readonly domains: readonly string[] } | undefined }
}

/**
 * Builds each endpoint's public URL, which the node reports to its listeners:
 *
 *     public_url                       endpoint `orders`
 *     https://*.piko.example.com       https://orders.piko.example.com
 *     https://piko.example.com         https://piko.example.com, with the header x-piko-endpoint
 *     the same for a tenant            https://orders.acme.example.com, if it has a domain
 *
 * With `sharing.domain`, a share gets a subdomain of that domain instead.
 */
export class PublicUrls {
  private readonly publicUrl: string
  private readonly tenants: PublicUrlOptions['tenants']
  private readonly shareDomain: ShareDomain

  constructor({ publicUrl, tenants, shareDomain = new ShareDomain() }: PublicUrlOptions) {
    this.shareDomain = shareDomain
    this.publicUrl = publicUrl
    this.tenants = tenants
  }

  /**
   * Returns the handshake response header with the URL. It is omitted if the endpoint has no URL,
   * or if its host is in `uncertifiedHosts` and so will not get a certificate.
   */
  buildHeader(
    endpoint: {
      readonly endpointId: string
      readonly tenantId: string
    },
    uncertifiedHosts: readonly string[] = [],
  ): Readonly<Record<string, string>> {
    const url = this.buildUrl(endpoint)
    if (url === undefined || uncertifiedHosts.includes(url.hostname)) return {}
    return { [PUBLIC_URL_HEADER]: url.href.replace(/\/$/, '') }
  }

  buildUrl({
    endpointId,
    tenantId,
  }: {
    readonly endpointId: string
    readonly tenantId: string
  }): URL | undefined {
    if (this.publicUrl === '') return undefined
    const url = new URL(this.publicUrl)
    const [domain] = this.shareDomain.serves(toRouteKey(tenantId, endpointId))
      ? [this.shareDomain.name]
      : getTenantDomains(this.tenants.get(tenantId) ?? { domains: [] })
    // Without a tenant domain, clients select the tenant with a header, which a URL cannot express.
    if (tenantId !== '' && domain === undefined) return undefined
    const pattern = domain === undefined ? url.hostname : `*.${domain}`
    if (pattern.startsWith('*.')) {
      if (!isHostLabel(endpointId)) return undefined
      url.hostname = `${endpointId}${pattern.slice(1)}`
    }
    return url
  }
}
