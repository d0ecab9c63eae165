import { Socket } from 'node:net'
import { NetworkDialer, NetworkResolvers } from '#agent/network/network-dialer.ts'
import { LimitedAllowlist } from '#agent/network/limited-allowlist.ts'
import { SocketDialer } from '#io/net/socket/socket-dialer.ts'
import { ForbiddenDialError } from '#io/net/socket/tcp-connection.ts'
import { formatDuration } from '#std/duration.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import type { Check } from './check.ts'

/** A network listener and its allowlist. */
export interface Network {
  readonly endpointId: string
  readonly allow: readonly string[]
}

/**
 * Dials a target from this machine with the agent's dialer, so that the allowlist is enforced. Uses
 * the first network that allows the target.
 */
export async function checkTarget(
  target: HostPort,
  networks: readonly Network[],
  timeoutMs: number,
): Promise<Check> {
  const [check, targetText] = ['target', formatHostPort(target)]
  for (const { endpointId, allow } of networks) {
    const outcome = await dial(target, new LimitedAllowlist(allow), timeoutMs)
    if (outcome instanceof ForbiddenDialError) continue
    if (typeof outcome === 'string') {
      return {
        check,
        status: 'ok',
        detail: `${endpointId} allows ${targetText}; connected to ${outcome}`,
      }
    }
    const { message } = outcome
    const detail = `${endpointId} allows ${targetText}, but the target is unreachable: ${message}`
    const advice =
      'check that the target is running, and check DNS, routing and firewalls between it and ' +
      'this machine'
    return { check, status: 'error', detail, advice }
  }
  const detail = `the allowlist does not permit ${targetText} or any address that it resolves to`
  const expired = networks.flatMap(({ allow }) => [...new LimitedAllowlist(allow).expiredEntries])
  const expiryNote = expired.length === 0 ? '' : `; expired entries: ${expired.join(', ')}`
  const advice =
    'add the target to the "allow" setting; a loopback or link-local address needs its own entry'
  return { check, status: 'error', detail: detail + expiryNote, advice }
}

/** Resolves with the address that accepted the connection, or with the error. */
async function dial(target: HostPort, allowlist: LimitedAllowlist, timeoutMs: number) {
  const resolvers = new NetworkResolvers({ warn() {} })
  const gate = { allowlist, register() {} }
  const dialer = new NetworkDialer(new SocketDialer(), { gate, resolvers, caller: '' })
  return new Promise<string | Error>((resolve) => {
    const cancel = dialer.dial(target, {}, (outcome) => {
      clearTimeout(timer)
      if (!(outcome instanceof Socket)) return resolve(outcome)
      resolve(outcome.remoteAddress ?? '')
      outcome.destroy()
    })
    const timer = setTimeout(() => {
      cancel()
      resolve(new Error(`no response within ${formatDuration(timeoutMs)}`))
    }, timeoutMs)
  }).finally(() => resolvers.close())
}
