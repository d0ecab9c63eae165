import { isHostOrWildcard } from '#std/host-name.ts'

/** Maximum number of hosts that a listener may claim. */
export const CLAIMED_HOSTS_MAX = 16

/**
 * Parses `x-piko-hosts`. Returns [] if it is absent, and undefined if it is malformed or too long.
 */
export function parseHosts(header: unknown): readonly string[] | undefined {
  if (header === undefined) return []
  if (typeof header !== 'string') return undefined
  const hosts = header.split(',').map((host) => host.trim())
  return hosts.length <= CLAIMED_HOSTS_MAX && hosts.every(isHostOrWildcard) ? hosts : undefined
}
