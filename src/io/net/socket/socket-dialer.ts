import { lookup as lookupName, type LookupAddress } from 'node:dns'
import {
  connect as connectTcp,
  isIP,
  type NetConnectOpts,
  type OnReadOpts,
  type Socket,
  type TcpSocketConnectOpts,
} from 'node:net'
import { BoundedMap } from '#std/bounded-map.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { type Lookup, coalesceLookups } from './coalesce-lookups.ts'

/** Socket options for a dial. The dialer adds the address. */
export interface SocketOptions {
  readonly allowHalfOpen?: boolean
  readonly noDelay?: boolean
  readonly keepAlive?: boolean
  readonly keepAliveInitialDelay?: number
  readonly onread?: OnReadOpts
  /** Called before each TCP socket sends its SYN. `family` is 4 or 6. */
  readonly beforeConnect?: (socket: Socket, family: number) => void
}

/**
 * Called once, with the connected socket or with an error if no address could be reached. A data
 * listener added synchronously in this callback misses nothing.
 */
export type DialCallback = (outcome: Socket | Error) => void

type TcpConnectOptions = NetConnectOpts & TcpSocketConnectOpts

/** The address of a service: a TCP port, or the path of a Unix socket. */
export type SocketAddress = HostPort | { readonly path: string }

export function formatSocketAddress(address: SocketAddress): string {
  return 'path' in address ? address.path : formatHostPort(address)
}

/** Linux allows 108 bytes for a socket path, including the NUL. Node truncates longer paths. */
const UNIX_PATH_BYTES_MAX = 107

/** Parses `unix:/path`. Returns undefined for other addresses, or if the path is too long. */
export function parseUnixPath(addr: string): string | undefined {
  const path = /^unix:\/*(\/[^\0/][^\0]*)$/.exec(addr)?.[1]
  return Buffer.byteLength(path ?? '') > UNIX_PATH_BYTES_MAX ? undefined : path
}

/** Opens connections to a service: a SocketDialer, or one that adds TLS. */
export interface ServiceDialer extends Pick<SocketDialer, 'dial'> {
  /** Describes why the service refused the connection. Returns undefined for system errors. */
  readonly explain?: (error: Error) => string | undefined
}

/** The system calls that the dialer uses, which tests can replace. */
export interface DialerDeps {
  readonly lookup: Lookup
  readonly connect: (options: TcpConnectOptions) => Socket
}

/**
 * The Connection Attempt Delay: how long to wait before starting the next attempt (RFC 8305 §5).
 */
const ATTEMPT_DELAY_MS = 250
/**
 * The growth factor of the Connection Attempt Delay. Backing off keeps a slow link from being
 * loaded with all attempts at once.
 */
const ATTEMPT_DELAY_FACTOR = 1.5
const ATTEMPT_DELAY_MAX_MS = 2_000
/** Maximum number of addresses to try for one host name. */
const ADDRESSES_MAX = 32
/** How long an address is deprioritized after it failed to connect within its attempt delay. */
const DEPRIORITIZE_MS = 60_000
const DEPRIORITIZED_ADDRESSES_MAX = 1_024

const LOOPBACK_ADDRESSES: readonly LookupAddress[] = [
  { address: '127.0.0.1', family: 4 },
  { address: '::1', family: 6 },
]

const DEFAULT_DIALER_DEPS: DialerDeps = {
  lookup: coalesceLookups((host, callback) =>
    lookupName(host, { all: true }, (error, addresses) => {
      if (host !== 'localhost') callback(error, addresses)
      else callback(null, withBothLoopbacks(error === null ? addresses : []))
    }),
  ),
  connect: connectTcp,
}

/**
 * Creates a dialer that spreads its dials over all addresses of a host. `getaddrinfo` sorts them
 * (RFC 6724), which defeats DNS round robin. The resolver's preferred family still comes first.
 */
export function createBalancingDialer(): SocketDialer {
  return new SocketDialer({
    ...DEFAULT_DIALER_DEPS,
    lookup: (host, callback) =>
      DEFAULT_DIALER_DEPS.lookup(host, (error, addresses) =>
        callback(error, error === null ? shuffleWithinFamilies(addresses) : []),
      ),
  })
}

function shuffleWithinFamilies(addresses: readonly LookupAddress[]): readonly LookupAddress[] {
  const preferredFamily = addresses[0]?.family
  return addresses
    .map((address) => ({
      address,
      rank: Math.random() + Number(address.family !== preferredFamily),
    }))
    .toSorted((a, b) => a.rank - b.rank)
    .map(({ address }) => address)
}

/**
 * Adds the loopback address of any missing family. Many hosts files map `localhost` to one family
 * only, while a service may listen on the other.
 */
function withBothLoopbacks(addresses: readonly LookupAddress[]): readonly LookupAddress[] {
  const families = new Set(addresses.map(({ family }) => family))
  return [...addresses, ...LOOPBACK_ADDRESSES.filter(({ family }) => !families.has(family))]
}

/**
 * Opens TCP connections by racing all addresses of a host (Happy Eyeballs, RFC 8305). An attempt
 * that has not connected within its delay keeps running while the next one starts, and the first to
 * connect wins:
 *
 *     a  ├──────────────────────── no SYN-ACK ─────── … destroyed
 *     b  ·250 ms·├── connected: the winner
 *     c                · begins 375 ms after b, or as soon as another one has failed
 *
 * Node's `autoSelectFamily` instead aborts each attempt after 250 ms, so a host with several
 * addresses is unreachable over a link with a higher RTT. The dialer also remembers for a while
 * which addresses did not connect, and tries them last.
 */
export class SocketDialer {
  private readonly host: DialerDeps
  /** Maps each deprioritized address to the time until which it is tried last. */
  private readonly deprioritizedUntilMs = new BoundedMap<string, number>(
    DEPRIORITIZED_ADDRESSES_MAX,
  )

  constructor(host: DialerDeps = DEFAULT_DIALER_DEPS) {
    this.host = host
  }

  /**
   * Connects to `target`. Returns a function that cancels the dial, after which `done` is not
   * called.
   */
  dial(target: SocketAddress, options: SocketOptions, done: DialCallback): () => void {
    if ('path' in target) return dialPath(target.path, options, done)
    const family = isIP(target.host)
    if (family !== 0)
      return this.raceAddresses([{ address: target.host, family }], target, options, done)
    let isCancelled = false
    let cancelRace = (): void => {}
    this.host.lookup(target.host, (error, addresses) => {
      if (isCancelled) return
      if (error === null) cancelRace = this.dialResolved(addresses, target, options, done)
      else done(error)
    })
    return () => {
      isCancelled = true
      cancelRace()
    }
  }

  /** Like `dial`, for a host that the caller has already resolved to at least one address. */
  dialResolved(
    addresses: readonly LookupAddress[],
    target: HostPort,
    options: SocketOptions,
    done: DialCallback,
  ): () => void {
    return this.raceAddresses(this.sortAddresses(addresses), target, options, done)
  }

  /** Tries an address last for a while, for example because its server failed a handshake. */
  deprioritize(address: string): void {
    this.deprioritizedUntilMs.delete(address)
    this.deprioritizedUntilMs.set(address, performance.now() + DEPRIORITIZE_MS)
  }

  private raceAddresses(
    addresses: readonly LookupAddress[],
    { port }: HostPort,
    options: SocketOptions,
    done: DialCallback,
  ): () => void {
    const race = new DialRace(addresses, {
      connect: ({ address, family }) => {
        const target = { host: address, port, family, autoSelectFamily: false }
        const socket = this.host.connect({ ...target, ...options })
        return socket.once('connectionAttempt', () => options.beforeConnect?.(socket, family))
      },
      onSlow: ({ address }) => this.deprioritize(address),
      onConnected: ({ address }) => this.deprioritizedUntilMs.delete(address),
      done,
    })
    race.next()
    return () => race.end()
  }

  /**
   * Orders addresses for dialling. Keeps the resolver's order, but interleaves IPv4 and IPv6 (RFC
   * 8305 §4) and puts deprioritized addresses last, with the most recent failure at the end.
   */
  private sortAddresses(addresses: readonly LookupAddress[]): readonly LookupAddress[] {
    const preferredFamily = addresses.filter(({ family }) => family === addresses[0]?.family)
    const otherFamily = addresses.filter(({ family }) => family !== addresses[0]?.family)
    const longerList = preferredFamily.length >= otherFamily.length ? preferredFamily : otherFamily
    const interleavedAddresses = longerList.flatMap((_, i) =>
      [preferredFamily[i] ?? [], otherFamily[i] ?? []].flat(),
    )
    const nowMs = performance.now()
    const getRank = ({ address }: LookupAddress): number =>
      Math.max(nowMs, this.deprioritizedUntilMs.get(address) ?? 0)
    return interleavedAddresses.sort((a, b) => getRank(a) - getRank(b)).slice(0, ADDRESSES_MAX)
  }
}

interface DialRaceDeps {
  readonly connect: (address: LookupAddress) => Socket
  /** Called if the address failed, or did not connect within its attempt delay. */
  readonly onSlow: (address: LookupAddress) => void
  readonly onConnected: (address: LookupAddress) => void
  readonly done: DialCallback
}

/** The concurrent attempts of one dial. */
class DialRace {
  private readonly addresses: readonly LookupAddress[]
  private readonly host: DialRaceDeps
  private readonly pendingSockets = new Set<Socket>()
  private readonly errors: Error[] = []
  private startedCount = 0
  private attemptDelayMs = ATTEMPT_DELAY_MS
  private timer: NodeJS.Timeout | undefined

  constructor(addresses: readonly LookupAddress[], host: DialRaceDeps) {
    this.addresses = addresses
    this.host = host
  }

  /** Starts the next attempt, if any addresses remain. */
  next(): void {
    clearTimeout(this.timer)
    const address = this.addresses[this.startedCount]
    if (address === undefined) return
    this.startedCount += 1
    const socket = this.host.connect(address)
    this.pendingSockets.add(socket)
    socket.once('connect', () => this.onConnected(socket, address))
    socket.on('error', (error) => this.onFailed(socket, address, error))
    if (this.startedCount === this.addresses.length) return
    this.timer = setTimeout(() => {
      this.host.onSlow(address)
      this.next()
    }, this.attemptDelayMs)
    this.attemptDelayMs = Math.min(ATTEMPT_DELAY_MAX_MS, this.attemptDelayMs * ATTEMPT_DELAY_FACTOR)
  }

  /** Destroys the sockets of all attempts in progress. */
  end(): void {
    clearTimeout(this.timer)
    for (const socket of this.pendingSockets) socket.destroy()
    this.pendingSockets.clear()
  }

  private onConnected(socket: Socket, address: LookupAddress): void {
    if (!this.pendingSockets.delete(socket)) return
    this.end()
    socket.removeAllListeners('error')
    this.host.onConnected(address)
    this.host.done(socket)
  }

  private onFailed(socket: Socket, address: LookupAddress, error: Error): void {
    if (!this.pendingSockets.delete(socket)) return
    this.errors.push(error)
    this.host.onSlow(address)
    if (this.startedCount < this.addresses.length) this.next()
    else if (this.pendingSockets.size === 0) this.host.done(combineErrors(this.errors))
  }
}

function dialPath(path: string, options: SocketOptions, done: DialCallback): () => void {
  const socket = connectTcp({ ...options, path })
  socket.once('connect', () => {
    socket.removeAllListeners('error')
    done(socket)
  })
  socket.once('error', done)
  return () => {
    socket.removeAllListeners().on('error', () => {})
    socket.destroy()
  }
}

/**
 * Combines errors as Node does: a single error as is, or an AggregateError with the first one's
 * code.
 */
function combineErrors(errors: readonly Error[]): Error {
  const [firstError] = errors
  if (firstError !== undefined && errors.length === 1) return firstError
  const message = errors.map((error) => error.message).join(', ')
  return Object.assign(new AggregateError(errors, message), {
    code: firstError !== undefined && 'code' in firstError ? firstError.code : undefined,
  })
}
