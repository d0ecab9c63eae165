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

/** Applies the limits of a port to its connections. */
export interface PortGuard {
  /** When the port had a connection last, on the clock of `performance.now()`. */
  readonly lastUsedMs: number
  /**
   * `silenceMs` is how long a new connection may send nothing; `introduce` finds the client behind
   * a load balancer.
   */
  attach(server: Server, silenceMs: () => number, introduce?: Introduction): void
  /** Counts a connection that moves here from another port. False: it is refused or held. */
  admit(socket: Socket): boolean
  /** Limits a connection of the TCP port `name`; calls `next` if this process serves it. */
  acceptBare(
    socket: Socket,
    port: { name: string; introduce: Introduction | undefined },
    next: () => void,
  ): void
  /** Takes changed limits. Open connections and present bans stay. */
  configure(limits: PortLimits): void
  /** Whether the address has no limits of its own, because many clients may be behind it. */
  readonly isExempt: (address: string) => boolean
  /** The share of the event loop within which a connection is read. */
  readonly shareOf: (socket: Socket) => TurnShare
  /** Bans an address that floods this node. */
  ban(address: string): void
  /** Takes a ban that another process of the node has made. */
  adoptBan(address: string): void
  /**
   * The response to a banned client behind a proxy. Its connection is the proxy's and may carry
   * other clients, so it is neither held nor closed.
   */
  banRefusal(client: {
    readonly address: string
    readonly namedAddress: string
  }): LocalReply | undefined
  /** The addresses that are banned now. */
  bans(): readonly BannedAddress[]
  /** Lifts the ban of an address; whether it had one. */
  unban(address: string): boolean
  /** Counts and bans an address whose connection sent too many frames without bytes. */
  flooded(address: string): void
  /** Whether the address has sent so many malformed heads that it gets no response any more. */
  sentMalformed(socket: Socket): boolean
  /**
   * Bans a client that has sent too many bad tokens, and closes the connection if it is the
   * client's own; whether it did. `address` is the one that trusted proxies name.
   */
  cutsOff(socket: Socket, reply: object | undefined, address?: string): boolean
  /** Resolves when the port has no connection. */
  untilEmpty(): Promise<void>
  /** Closes the connections of banned addresses, and those that have sent nothing yet. */
  close(): void
}

export interface PortLimits {
  readonly maxConnections: number
  readonly maxConnectionsPerAddress: number
  readonly exempt: readonly string[]
  readonly floodBanMs: number
}

/** Connections of banned addresses that are held open, and their share of all connections. */
const HELD_MAX = 8_192
const HELD_SHARE = 8

const REFUSAL = replyBytes({
  status: 429,
  error: 'too many connections from this address',
  kind: 'request',
})

const BANNED = requestError(429, 'this address is banned for a flood')

/** The limit that a connection exceeds which sends nothing at all. */
const SILENCE = {
  proxy: 'proxy.http.read_header_timeout',
  upstream: 'upstream.limits.handshake_timeout',
  // The admin port has no setting for it.
  admin: undefined,
} as const

interface PortGuardParts {
  readonly limits: PortLimits
  readonly exceeded: ExceededLimits
  readonly youngGc: YoungGenerationGc
  /** Takes the connections in place of the port's server, for another process. */
  readonly handOver?: ((socket: Socket, ended: () => void, tcpPort?: string) => void) | undefined
  /** Is told of each address that is banned here. */
  readonly banned?: ((address: string) => void) | undefined
}

/** Creates the guard of a port, which counts what it refuses. */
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
    // The admin port may use the last descriptors: health and metrics matter most in an overload.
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
