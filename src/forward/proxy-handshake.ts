import { STATUS_CODES } from 'node:http'
import { parseTarget } from '#core/protocol/target.ts'
import { formatHostPort, type HostPort, parseHostPort } from '#std/host-port.ts'
import { formatIp } from '#std/ip-address.ts'

/**
 * Builds the reply to a proxy request. Status 200 means connected; any other status is an error.
 */
export type ProxyReply = (status: number, reason?: string) => Buffer

/**
 * The result of parsing a proxy client's first bytes. `isGreeted` is true once the client has sent
 * a valid SOCKS5 greeting, which the caller must answer with SOCKS_NO_AUTH_REPLY.
 */
export type ProxyHandshake = { readonly isGreeted?: boolean } & (
  | { readonly kind: 'more' }
  | { readonly kind: 'refusal'; readonly bytes: Buffer }
  | {
      readonly kind: 'request'
      readonly target: HostPort
      /** The target's host as the client wrote it. */
      readonly rawHost: string
      readonly byteLength: number
      readonly reply: ProxyReply
    }
)

export const CONNECT_HEAD_BYTES_MAX = 8_192

const SOCKS_4 = 4
const SOCKS_5 = 5
const NO_AUTHENTICATION = 0
const CONNECT = 1
const AddressType = { ipv4: 1, name: 3, ipv6: 4 } as const
const SocksReply = { failure: 1, notAllowed: 2, unreachable: 4, command: 7, type: 8 } as const

/** The method selection reply that picks "no authentication required" (RFC 1928 §3). */
export const SOCKS_NO_AUTH_REPLY = Buffer.of(SOCKS_5, NO_AUTHENTICATION)

const SOCKS_REPLIES: Readonly<Record<number, number>> = {
  200: 0,
  401: SocksReply.notAllowed,
  403: SocksReply.notAllowed,
  502: SocksReply.unreachable,
  504: SocksReply.unreachable,
}

const NEED_MORE = { kind: 'more' } as const

/** Parses the bytes received from the client so far as a SOCKS5 or HTTP CONNECT handshake. */
export function readProxyHandshake(bytes: Buffer): ProxyHandshake {
  // SOCKS4 is unsupported. Reply with its generic "request rejected" code.
  if (bytes[0] === SOCKS_4) return buildRefusal(Buffer.of(0, 91, 0, 0, 0, 0, 0, 0))
  if (bytes[0] !== SOCKS_5) return readConnect(bytes)
  const end = 2 + (bytes[1] ?? 0)
  if (bytes.length < end) return NEED_MORE
  if (!bytes.subarray(2, end).includes(NO_AUTHENTICATION))
    return buildRefusal(Buffer.of(SOCKS_5, 255))
  return { ...readSocksRequest(bytes, end), isGreeted: true }
}

/**
 * Parses a SOCKS5 request (RFC 1928 §4). A domain name is prefixed with its length.
 *
 *     │ version │ command │ 0 │ address type │ address │ port (2) │
 */
function readSocksRequest(bytes: Buffer, start: number): ProxyHandshake {
  const [version, command, , type = 0, nameBytes] = bytes.subarray(start)
  if (nameBytes === undefined) return NEED_MORE
  if (version !== SOCKS_5) return buildRefusal(socksReply(SocksReply.failure))
  if (command !== CONNECT) return buildRefusal(socksReply(SocksReply.command))
  const { ipv4, ipv6, name } = AddressType
  const addressBytes = { [ipv4]: 4, [ipv6]: 16, [name]: 1 + nameBytes }[type]
  if (addressBytes === undefined) return buildRefusal(socksReply(SocksReply.type))
  const portOffset = start + 4 + addressBytes
  if (bytes.length < portOffset + 2) return NEED_MORE
  const address = bytes.subarray(start + 4, portOffset)
  const host = type === name ? address.toString('latin1', 1) : formatIp(address)
  const target = parseTarget(formatHostPort({ host, port: bytes.readUInt16BE(portOffset) }))
  if (target === undefined) return buildRefusal(socksReply(SocksReply.notAllowed))
  const reply: ProxyReply = (status) => socksReply(SOCKS_REPLIES[status] ?? SocksReply.failure)
  return { kind: 'request', target, rawHost: host, byteLength: portOffset + 2, reply }
}

/**
 * Builds a SOCKS5 reply (RFC 1928 §6). The agent's bound address is unknown, so the reply contains
 * 0.0.0.0:0.
 */
function socksReply(code: number): Buffer {
  return Buffer.of(SOCKS_5, code, 0, AddressType.ipv4, 0, 0, 0, 0, 0, 0)
}

/** Parses an HTTP CONNECT request (RFC 9110 §9.3.6). Headers are ignored. */
function readConnect(bytes: Buffer): ProxyHandshake {
  const text = bytes.toString('latin1', 0, CONNECT_HEAD_BYTES_MAX)
  if (!'CONNECT '.startsWith(text.slice(0, 'CONNECT '.length))) {
    return buildRefusal(
      httpReply(
        405,
        'this proxy takes SOCKS5 and CONNECT only (curl --proxytunnel); use a socks5h:// URL',
      ),
    )
  }
  const end = /\r?\n\r?\n/.exec(text)
  if (end === null) {
    return text.length < CONNECT_HEAD_BYTES_MAX
      ? NEED_MORE
      : buildRefusal(httpReply(431, 'head too large'))
  }
  const authority = /^CONNECT (\S+) HTTP\/1\.[01]\r?\n/.exec(text)?.[1] ?? ''
  const target = parseTarget(authority)
  if (target === undefined) return buildRefusal(httpReply(400, 'invalid target'))
  const rawHost = parseHostPort(authority)?.host ?? ''
  return {
    kind: 'request',
    target,
    rawHost,
    byteLength: end.index + end[0].length,
    reply: httpReply,
  }
}

function httpReply(upstreamStatus: number, reason = ''): Buffer {
  // An upstream 401 refers to the token of `piko forward`, not to the proxy client's credentials,
  // so report it as 403.
  const status = upstreamStatus === 401 ? 403 : upstreamStatus
  const line = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n`
  if (status === 200) return Buffer.from(`${line}\r\n`)
  const headers = [
    ...(status === 405 ? ['Allow: CONNECT'] : []),
    'Content-Type: text/plain; charset=utf-8',
    `Content-Length: ${Buffer.byteLength(reason) + 1}`,
    'Connection: close',
  ]
  return Buffer.from(`${line}${headers.join('\r\n')}\r\n\r\n${reason}\n`)
}

function buildRefusal(bytes: Buffer): ProxyHandshake {
  return { kind: 'refusal', bytes }
}
