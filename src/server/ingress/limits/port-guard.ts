import type { Server, Socket } from 'node:net'
import { isBadTokenResponse } from '#io/auth/gates/denial.ts'
import { DescriptorReserve } from '#io/net/limits/descriptor-reserve.ts'
import { type LocalReply, serializeReply, requestError } from '#io/net/http/local-reply.ts'
import { BanManager, type BannedAddress } from '#io/net/limits/bans.ts'
import type { HelloFilter } from '#io/net/limits/accept-queues.ts'
import { ConnectionLimits, type ClientResolver } from '#io/net/limits/connection-limits.ts'
import { ClientQuotas } from '#io/net/limits/client-quotas.ts'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import type { LoopQuota } from '#io/net/loop/loop-quota.ts'
import type { OverloadControl } from '#io/net/limits/overload-control.ts'
import type { YoungGenerationGc } from '#io/net/loop/young-generation-gc.ts'
import type { ConnectionMemory } from './connection-memory.ts'
import type { ExceededLimits } from './exceeded-limits.ts'

/** Enforces a port's connection limits and bans. */
export interface PortGuard {
  readonly connectionMemory: ConnectionMemory
  readonly connections: Pick<
    ConnectionLimits,
    'lastUsedMs' | 'acceptedCount' | 'queues' | 'backlog'
  >
  /**
   * Applies the limits to a server. `firstByteTimeoutMs` is how long a new connection may wait
   * before sending data. `resolveClient` determines the client IP behind a load balancer.
   * `agents` recognizes the agents among the clients.
   */
  attach(
    server: Server,
    firstByteTimeoutMs: () => number,
    resolveClient?: ClientResolver,
    agents?: HelloFilter,
  ): void
  /**
   * Applies the limits to a connection transferred from another port. Returns false if the
   * connection is refused, or tarpitted because its address is banned.
   */
  admit(socket: Socket): boolean
  /**
   * Applies the limits to a connection on a raw TCP port. Calls `next` if the connection is
   * accepted and is not handed over to a worker.
   */
  acceptRawTcp(
    socket: Socket,
    port: { name: string; resolveClient: ClientResolver | undefined },
    next: () => void,
  ): void
  /** Applies changed limits. Open connections and active bans are kept. */
  configure(limits: PortLimits): void
  /** Whether the address is exempt from per-address limits, because many clients may share it. */
  readonly isExempt: (address: string) => boolean
  /** Returns the event-loop time budget for reading from a connection. */
  readonly getQuota: (socket: Socket) => LoopQuota
  /** Bans an address that is flooding this node. */
  ban(address: string): void
  /** Applies a ban made by another process of this node. */
  adoptBan(address: string): void
  /**
   * Returns a 429 if a client behind a proxy is banned. The connection is not tarpitted or closed,
   * because the proxy may be using it for other clients.
   */
  checkBan(client: { readonly address: string; readonly clientIp: string }): LocalReply | undefined
  /** Lists the currently banned addresses. */
  bans(): readonly BannedAddress[]
  /** Lifts an address's ban. Returns whether it was banned. */
  unban(address: string): boolean
  /** Bans an address that sent too many frames without data, and counts the violation. */
  onFloodDetected(address: string): void
  /**
   * Records a malformed request head. Returns true if the address has sent too many, in which case
   * no response should be sent.
   */
  recordMalformedHead(socket: Socket): boolean
  /**
   * If `reply` rejects an invalid token, counts the failure and bans the client after too many
   * failures. A banned client's connection is closed, unless it belongs to a proxy. Returns whether
   * the connection was closed. `address` is the client IP as reported by trusted proxies.
   */
  closeIfBadTokenFlood(socket: Socket, reply: object | undefined, address?: string): boolean
  /** Resolves once the port has no connections. */
  waitUntilEmpty(): Promise<void>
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
 * The maximum number of tarpitted connections from banned addresses. They may also take up at most
 * 1/TARPIT_DIVISOR of the connection limit.
 */
const TARPIT_CONNECTIONS_MAX = 8_192
const TARPIT_DIVISOR = 8

const TOO_MANY_CONNECTIONS_REPLY = serializeReply({
  status: 429,
  error: 'too many connections from this address',
  kind: 'request',
})

const BANNED_REPLY = requestError(429, 'this address is banned for a flood')

/**
 * For each port, the limit that is reported as exceeded when a new connection times out without
 * sending any data.
 */
const FIRST_BYTE_LIMITS = {
  proxy: 'proxy.http.read_header_timeout',
  upstream: 'upstream.limits.handshake_timeout',
  // The admin port has no setting for this timeout.
  admin: undefined,
} as const

interface PortGuardOptions {
  readonly limits: PortLimits
  readonly exceededLimits: ExceededLimits
  readonly connectionMemory: ConnectionMemory
  readonly youngGc: YoungGenerationGc
  readonly overload: OverloadControl
  /** Hands connections to another process instead of the port's server. */
  readonly handOver?: ((socket: Socket, onClosed: () => void, tcpPort?: string) => void) | undefined
  /** Called for each address that this process bans. */
  readonly onBan?: ((address: string) => void) | undefined
}

/** Creates a port's guard, which also counts the connections that it refuses. */
export function createPortGuard(
  port: 'proxy' | 'upstream' | 'admin',
  options: PortGuardOptions,
): PortGuard {
  const { limits, exceededLimits, youngGc, overload, handOver, onBan, connectionMemory } = options
  const exemptCidrs = new CidrSet(limits.exempt)
  const bans = new BanManager({ ...toBanLimits(limits), exemptCidrs, onBan })
  const quotas = new ClientQuotas(exemptCidrs)
  const connections = new ConnectionLimits({
    ...toConnectionLimits(limits),
    exemptCidrs,
    bans,
    youngGc,
    overload,
    // The admin port may use the reserved file descriptors and the last memory, since health checks
    // and metrics matter most during an overload.
    reserve: port === 'admin' ? undefined : new DescriptorReserve(),
    chargeMemory: (socket, kind) => connectionMemory.admit(socket, kind, port === 'admin'),
    onExceeded: (limit, address) =>
      exceededLimits.record(limit === 'open_files' ? limit : `${port}.limits.${limit}`, address),
  })
  return {
    connectionMemory,
    connections,
    attach: (server, firstByteTimeoutMs, resolveClient, agents) =>
      connections.applyLimits(server, {
        rejectionResponse: TOO_MANY_CONNECTIONS_REPLY.toString(),
        handOver,
        firstByteTimeoutMs,
        resolveClient,
        agents: port === 'upstream' ? 'all' : agents,
        onFirstByteTimeout: (address) => {
          const limit = FIRST_BYTE_LIMITS[port]
          if (limit !== undefined) exceededLimits.record(limit, address)
        },
      }),
    admit: (socket) => connections.admit(socket, TOO_MANY_CONNECTIONS_REPLY.toString()),
    acceptRawTcp: (socket, { name, resolveClient }, next) => {
      const handOverToWorker =
        handOver && ((_: Socket, onClosed: () => void) => handOver(socket, onClosed, name))
      connections.acceptRawTcp(socket, { resolveClient, handOver: handOverToWorker }, next)
    },
    configure: (newLimits) => {
      exemptCidrs.replace(newLimits.exempt)
      bans.configure(toBanLimits(newLimits))
      connections.configure(toConnectionLimits(newLimits))
    },
    isExempt: (address) => address === '' || exemptCidrs.includes(address),
    getQuota: (socket) => quotas.getQuota(socket),
    ...createBanMethods(port, bans, exceededLimits),
    waitUntilEmpty: async () => connections.waitUntilEmpty(),
    close: () => {
      connections.close()
      bans.close()
    },
  }
}

type BanMethods = Pick<
  PortGuard,
  | 'ban'
  | 'adoptBan'
  | 'checkBan'
  | 'bans'
  | 'unban'
  | 'onFloodDetected'
  | 'closeIfBadTokenFlood'
  | 'recordMalformedHead'
>

function createBanMethods(
  port: keyof typeof FIRST_BYTE_LIMITS,
  bans: BanManager,
  exceededLimits: ExceededLimits,
): BanMethods {
  return {
    ban: (address) => bans.ban(address),
    adoptBan: (address) => bans.applyRemoteBan(address),
    checkBan: ({ address, clientIp }) => {
      const remainingMs = clientIp === address ? 0 : bans.remainingMs(clientIp)
      if (remainingMs === 0) return undefined
      exceededLimits.record(`${port}.limits.flood_ban`, clientIp)
      return { ...BANNED_REPLY, headers: { 'Retry-After': String(Math.ceil(remainingMs / 1_000)) } }
    },
    bans: () => bans.listBans(),
    unban: (address) => bans.unban(address),
    onFloodDetected: (address) => {
      exceededLimits.record('flood', address)
      bans.ban(address)
    },
    closeIfBadTokenFlood: (socket, reply, address = peerAddress(socket)) => {
      if (!isBadTokenResponse(reply) || !bans.recordBadToken(address)) return false
      exceededLimits.record('bad_tokens', address)
      if (address !== peerAddress(socket)) return false
      socket.destroy()
      return true
    },
    recordMalformedHead: (socket) => bans.recordMalformedHead(peerAddress(socket)),
  }
}

function toConnectionLimits({ maxConnections: max, maxConnectionsPerAddress }: PortLimits) {
  return { max, maxPerAddress: maxConnectionsPerAddress }
}

function toBanLimits({ maxConnections, floodBanMs }: PortLimits) {
  const tarpitQuota =
    maxConnections === 0 ? TARPIT_CONNECTIONS_MAX : maxConnections / TARPIT_DIVISOR
  return {
    banDurationMs: floodBanMs,
    tarpitConnectionsMax: Math.min(TARPIT_CONNECTIONS_MAX, tarpitQuota),
  }
}
