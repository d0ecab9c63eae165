import type { Diagnostic } from '#io/config/schema/section.ts'
import { ambiguousRangeWarnings, expandTrustedProxies } from '#io/net/limits/ambiguous-ranges.ts'

type Ranges = readonly string[]
type LimitedPort = { readonly limits: { readonly exempt: Ranges } }
type BalancedPort = LimitedPort & { readonly trustedProxies: Ranges }

interface RangeSettings {
  readonly proxy: BalancedPort & {
    readonly tcpPorts: readonly { readonly networks: Ranges }[]
  }
  readonly upstream: BalancedPort
  readonly admin: LimitedPort
  readonly tracing: { readonly trust: Ranges }
}

/**
 * Warns about IPv6 ranges in the server's settings that may be meant to match IPv4 too.
 * `ruleWarnings` does the same for access rules.
 */
export function* findAmbiguousRangeSettings(settings: RangeSettings): Generator<Diagnostic> {
  const { proxy, upstream, admin, tracing } = settings
  const lists: (readonly [at: string, name: string, ranges: Ranges])[] = [
    ['proxy', 'trusted_proxies', expandTrustedProxies(proxy.trustedProxies)],
    ['upstream', 'trusted_proxies', expandTrustedProxies(upstream.trustedProxies)],
    ['proxy', 'limits.exempt', proxy.limits.exempt],
    ['upstream', 'limits.exempt', upstream.limits.exempt],
    ['admin', 'limits.exempt', admin.limits.exempt],
    ['tracing', 'trust', tracing.trust],
    ...proxy.tcpPorts.map(
      ({ networks }, i) => ['proxy', `tcp_ports[${i}].networks`, networks] as const,
    ),
  ]
  for (const [at, name, ranges] of lists) {
    for (const text of ambiguousRangeWarnings(`${at}.${name}`, ranges)) yield { at, text }
  }
}
