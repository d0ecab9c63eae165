import type { Server, Socket } from 'node:net'
import { refusesBadToken } from '../../auth/denial.ts'
import { DescriptorReserve } from '../../net/limits/descriptor-reserve.ts'
import { type LocalReply, replyBytes, requestError } from '../../net/http/local-reply.ts'
import { Bans, type BannedAddress } from '../../net/limits/bans.ts'
import { ConnectionLimits, type Introduction } from '../../net/limits/connection-limits.ts'
import { ClientTurns } from '../../net/limits/client-turns.ts'
import { NetworkSet } from '../../net/limits/network-set.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import type { TurnShare } from '../../net/loop/turn-share.ts'
import type { YoungGenerationGc } from '../../net/loop/young-generation-gc.ts'
import type { ExceededLimits } from './exceeded-limits.ts'

/** Enforces a port's connection limits and bans. */
export interface PortGuard {
  /** The last time the port had a connection, as a `performance.now()` timestamp. */
  readonly lastUsedMs: number
  /**
   * Applies the limits to a server. `silenceMs` is how long a new connection may go without sending
   * data. `introduce` determines the client behind a load balancer.
   */
  attach(server: Server, silenceMs: () => number, introduce?: Introduction): void
  /**
   * Counts a connection transferred from another port. Returns false if it is refused, or held open
   * because of a ban.
   */
  admit(socket: Socket): boolean
  /**
   * Applies the limits to a connection on the TCP port `name`, and calls `next` if this process
   * serves it.
   */
  acceptBare(
    socket: Socket,
    port: { name: string; introduce: Introduction | undefined },
    next: () => void,
  ): void
  /** Applies changed limits. Open connections and active bans are kept. */
  configure(limits: PortLimits): void
  /** Whether the address is exempt from per-address limits, because many clients may share it. */
  readonly isExempt: (address: string) => boolean
  /** Returns the event-loop time budget for reading from a connection. */
  readonly shareOf: (socket: Socket) => TurnShare
  /** Bans an address that is flooding this node. */
  ban(address: string): void
  /** Applies a ban made by another process of this node. */
  adoptBan(address: string): void
  /**
   * Returns the reply for a banned client behind a proxy. The connection belongs to the proxy and
   * may carry other clients, so it is neither held nor closed.
   */
  banRefusal(client: {
    readonly address: string
    readonly namedAddress: string
  }): LocalReply | undefined
  /** Lists the currently banned addresses. */
  bans(): readonly BannedAddress[]
  /** Lifts an address's ban. Returns whether it was banned. */
  unban(address: string): boolean
  /** Counts and bans an address whose connection sent too many frames without data. */
  flooded(address: string): void
  /**
   * Records a malformed head. Returns true once the address has sent so many that it no longer gets
   * a response.
   */
  sentMalformed(socket: Socket): boolean
  /**
   * If `reply` rejects a bad token, counts the failure and bans the client after too many. Closes
   * the connection unless it belongs to a proxy, and returns whether it did. `address` is the
   * client IP as reported by trusted proxies.
   */
  cutsOff(socket: Socket, reply: object | undefined, address?: string): boolean
  /** Resolves once the port has no connections. */
  untilEmpty(): Promise<void>
  /** Closes connections from banned addresses and those that have not sent any data yet. */
  close(): void
}

export interface PortLimits {
  readonly maxConnections: number
  readonly maxConnectionsPerAddress: number
  readonly exempt: readonly string[]
  readonly floodBanMs: number
}

/**
 * Connections from banned addresses are held open (tarpitted), up to HELD_MAX and at most
 * 1/HELD_DIVISOR of the connection limit.
 */
const HELD_MAX = 8_192
const HELD_SHARE = 8

const REFUSAL = replyBytes({
  status: 429,
  error: 'too many connections from this address',
  kind: 'request',
})

const BANNED = requestError(429, 'this address is banned for a flood')

/** The limit to count when a connection times out without sending any data. */
const SILENCE = {
  proxy: 'proxy.http.read_header_timeout',
  upstream: 'upstream.limits.handshake_timeout',
  // The admin port has no setting for this timeout.
  admin: undefined,
} as const

interface PortGuardParts {
  readonly limits: PortLimits
  readonly exceeded: ExceededLimits
  readonly youngGc: YoungGenerationGc
  /** Hands connections to another process instead of the port's server. */
  readonly handOver?: ((socket: Socket, ended: () => void, tcpPort?: string) => void) | undefined
  /** Called for each address that this process bans. */
  readonly banned?: ((address: string) => void) | undefined
}

/** Creates a port's guard, which also counts the connections that it refuses. */
export function portGuard(port: 'proxy' | 'upstream' | 'admin', parts: PortGuardParts): PortGuard {
  const { limits, exceeded, youngGc, handOver, banned } = parts
  const exempt = new NetworkSet(limits.exempt)
  const bans = new Bans({ ...banLimits(limits), exempt, banned })
  const turns = new ClientTurns(exempt)
  const connections = new ConnectionLimits({
    ...connectionLimits(limits),
    exempt,
    bans,
    youngGc,
    // The admin port may use the reserved file descriptors, since health checks and metrics matter
    // most during an overload.
    reserve: port === 'admin' ? undefined : new DescriptorReserve(),
    exceeded: (limit, address) =>
      exceeded.note(limit === 'open_files' ? limit : `${port}.limits.${limit}`, address),
  })
  return {
    get lastUsedMs() {
      return connections.lastUsedMs
    },
    attach: (server, silenceMs, introduce) =>
      connections.limit(server, {
        refusal: REFUSAL.toString(),
        handOver,
        silenceMs,
        introduce,
        wasSilent: (address) => {
          const limit = SILENCE[port]
          if (limit !== undefined) exceeded.note(limit, address)
        },
      }),
    admit: (socket) => connections.admit(socket, REFUSAL.toString()),
    acceptBare: (socket, { name, introduce }, next) => {
      const toWorker = handOver && ((_: Socket, ended: () => void) => handOver(socket, ended, name))
      connections.acceptBare(socket, { introduce, handOver: toWorker }, next)
    },
    configure: (changed) => {
      exempt.replace(changed.exempt)
      bans.configure(banLimits(changed))
      connections.configure(connectionLimits(changed))
    },
    isExempt: (address) => address === '' || exempt.includes(address),
    shareOf: (socket) => turns.shareOf(socket),
    ...banMethods(port, bans, exceeded),
    untilEmpty: async () => connections.untilEmpty(),
    close: () => {
      connections.close()
      bans.close()
    },
  }
}

type BanMethods = Pick<
  PortGuard,
  'ban' | 'adoptBan' | 'banRefusal' | 'bans' | 'unban' | 'flooded' | 'cutsOff' | 'sentMalformed'
>

function banMethods(port: keyof typeof SILENCE, bans: Bans, exceeded: ExceededLimits): BanMethods {
  return {
    ban: (address) => bans.ban(address),
    adoptBan: (address) => bans.adopt(address),
    banRefusal: ({ address, namedAddress }) => {
      const leftMs = namedAddress === address ? 0 : bans.leftMs(namedAddress)
      if (leftMs === 0) return undefined
      exceeded.note(`${port}.limits.flood_ban`, namedAddress)
      return { ...BANNED, fields: { 'Retry-After': String(Math.ceil(leftMs / 1_000)) } }
    },
    bans: () => bans.list(),
    unban: (address) => bans.lift(address),
    flooded: (address) => {
      exceeded.note('flood', address)
      bans.ban(address)
    },
    cutsOff: (socket, reply, address = peerAddress(socket)) => {
      if (!refusesBadToken(reply) || !bans.sentBadToken(address)) return false
      exceeded.note('bad_tokens', address)
      if (address !== peerAddress(socket)) return false
      socket.destroy()
      return true
    },
    sentMalformed: (socket) => bans.sentBrokenHead(peerAddress(socket)),
  }
}

function connectionLimits({ maxConnections: max, maxConnectionsPerAddress }: PortLimits) {
  return { max, maxPerAddress: maxConnectionsPerAddress }
}

function banLimits({ maxConnections, floodBanMs }: PortLimits) {
  const share = maxConnections === 0 ? HELD_MAX : maxConnections / HELD_SHARE
  return { banMs: floodBanMs, heldMax: Math.min(HELD_MAX, share) }
}
