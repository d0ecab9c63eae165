import { lookup as lookupName, type LookupAddress } from 'node:dns'
import {
  connect as connectTcp,
  isIP,
  type NetConnectOpts,
  type OnReadOpts,
  type Socket,
  type TcpSocketConnectOpts,
} from 'node:net'
import { BoundedMap } from '../../std/bounded-map.ts'
import { formatHostPort, type HostPort } from '../../std/host-port.ts'

/** The options of the dialled socket; the dialer adds the address. */
export interface SocketOptions {
  readonly allowHalfOpen?: boolean
  readonly noDelay?: boolean
  readonly keepAlive?: boolean
  readonly keepAliveInitialDelay?: number
  readonly onread?: OnReadOpts
}

/**
 * Called once: with a socket that has just connected, or with the error why no address of the host
 * did. A data listener that is added before this returns misses nothing.
 */
export type Dialled = (outcome: Socket | Error) => void

type TcpConnectOptions = NetConnectOpts & TcpSocketConnectOpts

/** The address of a service: a TCP port, or the path of a Unix socket. */
export type SocketAddress = HostPort | { readonly path: string }

export function formatSocketAddress(address: SocketAddress): string {
  return 'path' in address ? address.path : formatHostPort(address)
}

/** Linux has 108 bytes for the path of a socket and its NUL; Node cuts longer ones off. */
const UNIX_PATH_BYTES_MAX = 107

/** The path in `unix:/path`; undefined for other addresses, and for a path that is too long. */
export function unixPathOf(addr: string): string | undefined {
  const path = /^unix:\/*(\/[^\0/][^\0]*)$/.exec(addr)?.[1]
  return Buffer.byteLength(path ?? '') > UNIX_PATH_BYTES_MAX ? undefined : path
}

/** Opens connections to a service: a SocketDialer, or one that adds TLS. */
export interface ServiceDialer extends Pick<SocketDialer, 'dial'> {
  /** Why the service refused, in words. Undefined: the error is one of the operating system. */
  readonly explain?: (error: Error) => string | undefined
}

/** The dialer's access to the operating system; tests replace it. */
export interface DialerHost {
  readonly lookup: (
    host: string,
    found: (error: Error | null, addresses: readonly LookupAddress[]) => void,
  ) => void
  readonly connect: (options: TcpConnectOptions) => Socket
}

/** How long the first attempt has before the second one starts (RFC 8305 §5). */
const HEAD_START_MS = 250
/** Each further head start is longer, so that a slow link does not carry all attempts together. */
const HEAD_START_GROWTH = 1.5
const HEAD_START_MAX_MS = 2_000
/** The most addresses of one name that are tried. */
const ADDRESSES_MAX = 32
/** How long an address that did not connect in its head start is tried last. */
const AVOID_MS = 60_000
const AVOIDED_MAX = 1_024

const SYSTEM: DialerHost = {
  lookup: (host, found) => lookupName(host, { all: true }, found),
  connect: connectTcp,
}

/**
 * Opens TCP connections by racing attempts over all addresses of a name (RFC 8305, Happy Eyeballs).
 * An attempt that has not succeeded in its head start goes on while the next one begins, and the
 * first to connect wins:
 *
 *     a  ├──────────────────────── no SYN-ACK ─────── … destroyed
 *     b  ·250 ms·├── connected: the winner
 *     c                · begins 375 ms after b, or as soon as another one has failed
 *
 * Node's own `autoSelectFamily` ends an attempt after 250 ms, so that no address of a name with
 * several ever connects over a link with a longer round trip. The dialer remembers for a while
 * which addresses did not connect, and tries those last.
 */
export class SocketDialer {
  private readonly host: DialerHost
  /** By address: until when it is tried last. */
  private readonly avoided = new BoundedMap<string, number>(AVOIDED_MAX)

  constructor(host: DialerHost = SYSTEM) {
    this.host = host
  }

  /** Returns a function that cancels the dial: `done` is then not called any more. */
  dial(target: SocketAddress, options: SocketOptions, done: Dialled): () => void {
    if ('path' in target) return dialPath(target.path, options, done)
    const family = isIP(target.host)
    if (family !== 0) return this.race([{ address: target.host, family }], target, options, done)
    let isCancelled = false
    let endRace = (): void => {}
    this.host.lookup(target.host, (error, addresses) => {
      if (isCancelled) return
      if (error === null) endRace = this.dialResolved(addresses, target, options, done)
      else done(error)
    })
    return () => {
      isCancelled = true
      endRace()
    }
  }

  /** Like `dial`, for a host whose addresses the caller has looked up: at least one. */
  dialResolved(
    addresses: readonly LookupAddress[],
    target: HostPort,
    options: SocketOptions,
    done: Dialled,
  ): () => void {
    return this.race(this.sorted(addresses), target, options, done)
  }

  private race(
    addresses: readonly LookupAddress[],
    { port }: HostPort,
    options: SocketOptions,
    done: Dialled,
  ): () => void {
    const race = new DialRace(addresses, {
      connect: ({ address, family }) =>
        this.host.connect({ ...options, host: address, port, family, autoSelectFamily: false }),
      slow: ({ address }) => this.avoid(address),
      connected: ({ address }) => this.avoided.delete(address),
      done,
    })
    race.next()
    return () => race.end()
  }

  /** In the resolver's order, families in turn (RFC 8305 §4), avoided addresses last. */
  private sorted(addresses: readonly LookupAddress[]): readonly LookupAddress[] {
    const first = addresses.filter(({ family }) => family === addresses[0]?.family)
    const second = addresses.filter(({ family }) => family !== addresses[0]?.family)
    const mixed = first.length >= second.length ? first : second
    const inTurn = mixed.flatMap((_, i) => [first[i] ?? [], second[i] ?? []].flat())
    const nowMs = performance.now()
    const isAvoided = ({ address }: LookupAddress): boolean =>
      (this.avoided.get(address) ?? 0) > nowMs
    return [...inTurn.filter((a) => !isAvoided(a)), ...inTurn.filter(isAvoided)].slice(
      0,
      ADDRESSES_MAX,
    )
  }

  private avoid(address: string): void {
    this.avoided.delete(address)
    this.avoided.set(address, performance.now() + AVOID_MS)
  }
}

interface RaceHost {
  readonly connect: (address: LookupAddress) => Socket
  /** The address failed, or had not connected when its head start was over. */
  readonly slow: (address: LookupAddress) => void
  readonly connected: (address: LookupAddress) => void
  readonly done: Dialled
}

/** The concurrent attempts of one dial. */
class DialRace {
  private readonly addresses: readonly LookupAddress[]
  private readonly host: RaceHost
  private readonly running = new Set<Socket>()
  private readonly errors: Error[] = []
  private begun = 0
  private headStartMs = HEAD_START_MS
  private timer: NodeJS.Timeout | undefined

  constructor(addresses: readonly LookupAddress[], host: RaceHost) {
    this.addresses = addresses
    this.host = host
  }

  /** Starts the next attempt, if an address is left. */
  next(): void {
    clearTimeout(this.timer)
    const address = this.addresses[this.begun]
    if (address === undefined) return
    this.begun += 1
    const socket = this.host.connect(address)
    this.running.add(socket)
    socket.once('connect', () => this.won(socket, address))
    socket.on('error', (error) => this.failed(socket, address, error))
    if (this.begun === this.addresses.length) return
    this.timer = setTimeout(() => {
      this.host.slow(address)
      this.next()
    }, this.headStartMs)
    this.headStartMs = Math.min(HEAD_START_MAX_MS, this.headStartMs * HEAD_START_GROWTH)
  }

  /** Destroys the sockets of all attempts in progress. */
  end(): void {
    clearTimeout(this.timer)
    for (const socket of this.running) socket.destroy()
    this.running.clear()
  }

  private won(socket: Socket, address: LookupAddress): void {
    if (!this.running.delete(socket)) return
    this.end()
    socket.removeAllListeners('error')
    this.host.connected(address)
    this.host.done(socket)
  }

  private failed(socket: Socket, address: LookupAddress, error: Error): void {
    if (!this.running.delete(socket)) return
    this.errors.push(error)
    this.host.slow(address)
    if (this.begun < this.addresses.length) this.next()
    else if (this.running.size === 0) this.host.done(allFailed(this.errors))
  }
}

function dialPath(path: string, options: SocketOptions, done: Dialled): () => void {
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

/** The error in Node's form: the only one, or an AggregateError with the code of the first. */
function allFailed(errors: readonly Error[]): Error {
  const [first] = errors
  if (first !== undefined && errors.length === 1) return first
  return Object.assign(new AggregateError(errors), {
    code: first !== undefined && 'code' in first ? first.code : undefined,
  })
}
