import { parseHostPattern } from '../../net/http/host-pattern.ts'

/** The host pattern list that permits every host. */
export const ANY_HOST: readonly string[] = ['*']

/** Normalizes the hosts in a token's claim with parseHostPattern. Malformed entries are dropped. */
export function readHosts(hosts: readonly string[]): readonly string[] {
  return hosts.flatMap((host) => (host === '*' ? host : (parseHostPattern(host) ?? [])))
}

/**
 * Whether any pattern allows claiming `host`, which may itself be a wildcard: `*.example.com`
 * allows both `*.example.com` and `app.example.com`.
 */
export function coversHost(patterns: readonly string[], host: string): boolean {
  const parentWildcard = `*${host.slice(Math.max(0, host.indexOf('.')))}`
  return patterns.some(
    (pattern) => pattern === '*' || pattern === host || pattern === parentWildcard,
  )
}
