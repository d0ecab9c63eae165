import { getTenantDomains } from '#io/auth/settings.ts'
import type { Diagnostic } from '#io/config/schema/section.ts'
import { getRegisteredDomain } from '#io/net/registered-domain.ts'
import { isWithinDomain, normalizeHost } from '#std/host-name.ts'
import type { HostRule } from './host-settings.ts'
import { isReservedName } from '#std/reserved-name.ts'

interface DomainSettings {
  readonly sharing: { readonly domain: string }
  readonly proxy: {
    readonly publicUrl: string
    readonly hosts: readonly HostRule[]
    readonly login: { readonly url: string }
  }
  readonly upstream: {
    readonly publicUrl: string
    readonly formerHosts: readonly string[]
    readonly tenants: readonly { readonly domains: readonly string[] }[]
  }
  readonly admin: { readonly hosts: readonly string[]; readonly login: { readonly url: string } }
}

/** Reports settings that contradict `sharing.domain`. */
export function* validateShareDomain(settings: DomainSettings): Generator<Diagnostic> {
  const { sharing, proxy } = settings
  if (sharing.domain === '') return
  const at = 'sharing'
  if (proxy.publicUrl === '')
    yield { at, text: 'sharing.domain requires proxy.public_url, for the scheme and port of URLs' }
  for (const { setting, host } of listOtherHosts(settings)) {
    if (isWithinDomain(host, sharing.domain))
      yield { at, text: `sharing.domain serves only shares, but ${setting} has ${host}` }
  }
  for (const { host, endpoint, tenant } of proxy.hosts) {
    if (tenant !== '' || !isReservedName(endpoint)) continue
    const conflict = `proxy.hosts maps ${host} to ${endpoint}`
    yield { at, text: `shares are served only on sharing.domain, but ${conflict}` }
  }
}

/** Returns a warning if the share domain has cookies in common with another host. */
export function getSameSiteWarning(settings: DomainSettings): string | undefined {
  const { domain } = settings.sharing
  if (domain === '') return undefined
  const site = getRegisteredDomain(domain)
  const other = listOtherHosts(settings).find(({ host }) => getRegisteredDomain(host) === site)
  return (
    other &&
    `sharing.domain does not isolate shares from ${other.host} (${other.setting}): both can set ` +
      `and receive cookies for ${site}; use a separately registered domain`
  )
}

function listOtherHosts({
  proxy,
  upstream,
  admin,
}: DomainSettings): { setting: string; host: string }[] {
  return Object.entries({
    'proxy.public_url': getUrlHosts(proxy.publicUrl),
    'proxy.login.url': getUrlHosts(proxy.login.url),
    'proxy.hosts': proxy.hosts.map(({ host }) => host),
    'upstream.public_url': getUrlHosts(upstream.publicUrl),
    'upstream.former_hosts': upstream.formerHosts,
    'upstream.tenants': upstream.tenants.flatMap(getTenantDomains),
    'admin.login.url': getUrlHosts(admin.login.url),
    'admin.hosts': admin.hosts,
  }).flatMap(([setting, hosts]) => hosts.map((host) => ({ setting, host: normalizeHost(host) })))
}

function getUrlHosts(url: string): string[] {
  return URL.canParse(url) ? [new URL(url).hostname] : []
}
