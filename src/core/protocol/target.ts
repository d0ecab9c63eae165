import { type HostPort, parseHostPort } from '#std/host-port.ts'
import { isHostOrWildcard } from '#std/host-name.ts'
import { parseIp, formatIp } from '#std/ip-address.ts'

/** Accepted target formats, for help and error messages. */
export const TARGET_FORMAT_HINT = 'host:port, such as 10.0.0.7:5432, [fd00::7]:5432 or db.corp:5432'

/**
 * Matches host names that end in a number, which resolvers treat as IP addresses: `0x7f.1`,
 * `017700000001`, `10.1`.
 */
const ENDS_IN_NUMBER = /(?:^|\.)(?:\d+|0x[0-9a-f]*)$/

/**
 * Parses a target, which is a host and port in an agent's network. The result is the canonical form
 * that is checked, logged and dialled. Returns undefined if `text` matches none of
 * TARGET_FORMAT_HINT.
 *
 *     DB.corp.:5432 ─▶ db.corp:5432        [::ffff:10.0.0.7]:22 ─▶ 10.0.0.7:22
 */
export function parseTarget(text: string): HostPort | undefined {
  const hostPort = parseHostPort(text)
  if (hostPort === undefined || hostPort.port === 0) return undefined
  const address = parseIp(hostPort.host)
  const host = address === undefined ? parseTargetName(hostPort.host) : formatIp(address)
  return host === undefined ? undefined : { host, port: hostPort.port }
}

/**
 * Normalizes a host name to lower case without a trailing dot. Returns undefined if it is invalid.
 */
export function parseTargetName(text: string): string | undefined {
  // Validate before lower-casing, which would turn the non-ASCII Kelvin sign (U+212A) into a valid
  // `k`.
  if (!/^[\w.-]+$/.test(text)) return undefined
  const name = text.replace(/\.$/, '').toLowerCase()
  return isHostOrWildcard(name) && !ENDS_IN_NUMBER.test(name) ? name : undefined
}
