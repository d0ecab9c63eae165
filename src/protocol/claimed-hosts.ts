import { isHostOrWildcard } from '../std/host-name.ts'

/** How many hosts a listener may claim. */
export const CLAIMED_HOSTS_MAX = 16

/** The hosts of a field, none without one; undefined when it is malformed or has too many. */
export function parseHosts(field: unknown): readonly string[] | undefined {
  if (field === undefined) return []
  if (typeof field !== 'string') return undefined
  const hosts = field.split(',').map((host) => host.trim())
  return hosts.length <= CLAIMED_HOSTS_MAX && hosts.every(isHostOrWildcard) ? hosts : undefined
}
