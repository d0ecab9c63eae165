import { isIP, Socket } from 'node:net'
import type { Logger } from '#io/log/logger.ts'
import type {
  DialCallback,
  ServiceDialer,
  SocketAddress,
  SocketDialer,
  SocketOptions,
} from '#io/net/socket/socket-dialer.ts'
import { ForbiddenDialError } from '#io/net/socket/tcp-connection.ts'
import { assert } from '#std/assert.ts'
import { clientNetwork } from '#std/client-network.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { NameResolver } from './name-resolver.ts'
import type { NetworkGate } from './network-gate.ts'
import { type Addresses, ResolverProcess } from './resolver-process.ts'

/**
 * The DNS resolvers shared by an agent's networks. One resolves names that an allowlist entry
 * matches exactly. The other resolves all other names, so that slow lookups of caller-supplied
 * names cannot delay the exact matches.
 */
export class NetworkResolvers {
  readonly exactNameResolver: NameResolver
  readonly otherNameResolver: NameResolver

  constructor(logger: Pick<Logger, 'warn'>) {
    this.exactNameResolver = new NameResolver(new ResolverProcess(logger))
    this.otherNameResolver = new NameResolver(new ResolverProcess(logger))
  }

  close(): void {
    this.exactNameResolver.close()
    this.otherNameResolver.close()
  }
}

export interface NetworkDialerOptions {
  readonly gate: Pick<NetworkGate, 'allowlist' | 'register'>
  readonly resolvers: Pick<NetworkResolvers, 'exactNameResolver' | 'otherNameResolver'>
  /** The caller, formatted as in TargetHeader: `203.0.113.9 as alice`. */
  readonly caller: string
}

/**
 * Dials allowlisted targets on behalf of one caller. To prevent DNS rebinding, a name is resolved
 * once and only the addresses that passed the check are dialled:
 *
 *     target ─▶ could an entry allow it? ─▶ resolve ─▶ check each address ─▶ dial allowed ones
 */
export class NetworkDialer implements ServiceDialer {
  private readonly dialer: SocketDialer
  private readonly options: NetworkDialerOptions

  constructor(dialer: SocketDialer, options: NetworkDialerOptions) {
    this.dialer = dialer
    this.options = options
  }

  dial(target: SocketAddress, options: SocketOptions, done: DialCallback): () => void {
    assert('host' in target, 'the target must be a host and port')
    let isCancelled = false
    let cancel = this.findAddresses(target, (lookupResult) => {
      if (isCancelled) return
      const result = this.filterAllowed(target, lookupResult)
      if (result instanceof Error) done(result)
      else
        cancel = this.dialer.dialResolved(result, target, options, this.withGateCheck(target, done))
    })
    return () => {
      isCancelled = true
      cancel()
    }
  }

  /**
   * Wraps `done` to register the socket with the NetworkGate. Checks the address again if the
   * allowlist changed during the dial.
   */
  private withGateCheck(target: HostPort, done: DialCallback): DialCallback {
    const { gate, caller } = this.options
    const checkedAllowlist = gate.allowlist
    return (result) => {
      if (!(result instanceof Socket)) return done(result)
      const address = result.remoteAddress ?? ''
      if (gate.allowlist !== checkedAllowlist && !gate.allowlist.permits(target, address)) {
        result.destroy()
        return done(this.createForbiddenError(target, [address]))
      }
      gate.register(result, { target, address, caller })
      done(result)
    }
  }

  /**
   * Returns the allowed addresses, or an error if there are none. The error does not depend on what
   * the name resolves to, so it leaks nothing about the network.
   */
  private filterAllowed(target: HostPort, lookupResult: Addresses | Error): Addresses | Error {
    const { allowlist } = this.options.gate
    if (lookupResult instanceof Error && allowlist.matches(target)) return lookupResult
    const addresses = lookupResult instanceof Error ? [] : lookupResult
    const allowedAddresses = addresses.filter(({ address }) => allowlist.permits(target, address))
    if (allowedAddresses.length > 0) return allowedAddresses
    return this.createForbiddenError(
      target,
      addresses.map(({ address }) => address),
    )
  }

  private createForbiddenError(target: HostPort, addresses: readonly string[]): ForbiddenDialError {
    const message = `the agent does not allow the target ${formatHostPort(target)}`
    const error = new ForbiddenDialError('forbidden', message)
    error.deniedBy = this.options.gate.allowlist.findDenyingLimit(target, addresses)
    return error
  }

  /** Resolves the target and calls `onResolved` asynchronously. Returns a cancel function. */
  private findAddresses(
    target: HostPort,
    onResolved: (result: Addresses | Error) => void,
  ): () => void {
    const { gate, resolvers, caller } = this.options
    const { allowlist } = gate
    const { host } = target
    const family = isIP(host)
    if (family !== 0 || !allowlist.mayPermit(target)) {
      queueMicrotask(() => onResolved(family === 0 ? [] : [{ address: host, family }]))
      return () => {}
    }
    // Each name in the allowlist gets its own thread quota, regardless of the caller.
    if (allowlist.matchesExactly(target))
      return resolvers.exactNameResolver.resolve(host, host, onResolved)
    return resolvers.otherNameResolver.resolve(
      host,
      caller.replace(/^\S+/, clientNetwork),
      onResolved,
    )
  }
}
