import type { HostPort } from '#std/host-port.ts'
import { parseIp, formatIp } from '#std/ip-address.ts'

/**
 * The result of parsing a PROXY protocol header:
 *
 * - undefined: more bytes are needed
 * - header: the payload starts after `byteLength` bytes. `client` is undefined if the proxy opened
 *   the connection on its own behalf (e.g. a health check) or does not know the client.
 * - invalid: the header is missing or malformed
 */
export type ProxyHeader =
  | { readonly kind: 'header'; readonly byteLength: number; readonly client: HostPort | undefined }
  | { readonly kind: 'invalid' }
  | undefined

/** Maximum header size. Load balancers that append TLVs send a few hundred bytes. */
export const PROXY_HEADER_BYTES_MAX = 4_096

const INVALID = { kind: 'invalid' } as const
const CR = 13

/** The PROXY protocol v2 signature. No other protocol starts with these bytes. */
const SIGNATURE = [13, 10, 13, 10, 0, 13, 10, 81, 85, 73, 84, 10]
const FIXED_HEADER_BYTES = 16
const VERSION_2 = 2
const COMMANDS = { local: 0, proxy: 1 } as const
/** TCP over IPv4 and IPv6 in PROXY protocol v2: the family code, and the size of one address. */
const TCP4 = { code: 0x11, addressBytes: 4 }
const TCP6 = { code: 0x21, addressBytes: 16 }

/** Maximum length of a v1 line, including the CRLF. */
const LINE_BYTES_MAX = 107
const LINE_PATTERN = /^PROXY (?:UNKNOWN(?: .*)?|(TCP[46]) (\S+) (\S+) (\d{1,5}) (\d{1,5}))$/

/**
 * Parses a v1 or v2 PROXY protocol header at the start of a connection
 * (https://www.haproxy.org/download/3.0/doc/proxy-protocol.txt):
 *
 *     PROXY TCP4 192.0.2.1 10.0.0.1 50000 443\r\n
 *
 *     signature (12) │ version, command │ family │ length (2) │ addresses, ports, TLVs
 */
export function readProxyHeader(bytes: Uint8Array): ProxyHeader {
  const [firstByte] = bytes
  if (firstByte === undefined) return undefined
  return firstByte === CR ? readVersion2(bytes) : readVersion1(bytes)
}

function readVersion1(bytes: Uint8Array): ProxyHeader {
  const text = String.fromCharCode(...bytes.subarray(0, LINE_BYTES_MAX))
  const end = text.indexOf('\r\n')
  if (end === -1) {
    const hasValidPrefix =
      text.startsWith('PROXY '.slice(0, text.length)) || text.startsWith('PROXY ')
    return hasValidPrefix && text.length < LINE_BYTES_MAX ? undefined : INVALID
  }
  const match = LINE_PATTERN.exec(text.slice(0, end))
  if (match === null) return INVALID
  const [, family, source, destination, ...ports] = match
  const byteLength = end + 2
  if (family === undefined) return { kind: 'header', byteLength, client: undefined }
  const { addressBytes } = family === 'TCP4' ? TCP4 : TCP6
  const addresses = [source, destination].map((address = '') => parseIp(address))
  const [port = 0, destinationPort = 0] = ports.map(Number)
  const isValid =
    addresses.every((address) => address?.length === addressBytes) &&
    Math.max(port, destinationPort) <= 65_535
  if (!isValid) return INVALID
  const client = { host: formatIp(addresses[0] as Uint8Array), port }
  return { kind: 'header', byteLength, client }
}

function readVersion2(bytes: Uint8Array): ProxyHeader {
  if (SIGNATURE.some((byte, offset) => offset < bytes.length && bytes[offset] !== byte))
    return INVALID
  if (bytes.length < FIXED_HEADER_BYTES) return undefined
  const [versionAndCommand = 0, family, high = 0, low = 0] = bytes.subarray(SIGNATURE.length)
  const byteLength = FIXED_HEADER_BYTES + high * 256 + low
  const command = versionAndCommand & 15
  const isSupported = versionAndCommand >> 4 === VERSION_2 && command <= COMMANDS.proxy
  if (!isSupported || byteLength > PROXY_HEADER_BYTES_MAX) return INVALID
  if (bytes.length < byteLength) return undefined
  const addressFormat = [TCP4, TCP6].find(({ code }) => code === family)
  if (command === COMMANDS.local || addressFormat === undefined) {
    return { kind: 'header', byteLength, client: undefined }
  }
  const addressBlock = bytes.subarray(FIXED_HEADER_BYTES, byteLength)
  const portOffset = 2 * addressFormat.addressBytes
  if (addressBlock.length < portOffset + 4) return INVALID
  const port = (addressBlock[portOffset] as number) * 256 + (addressBlock[portOffset + 1] as number)
  const client = { host: formatIp(addressBlock.subarray(0, addressFormat.addressBytes)), port }
  return { kind: 'header', byteLength, client }
}

/** The size of the largest header that `encodeProxyHeader` produces. */
export const ENCODED_PROXY_HEADER_BYTES_MAX = FIXED_HEADER_BYTES + 2 * (TCP6.addressBytes + 2)

/** Both ends of a connection: the client, and the address that it connected to. */
export interface ProxiedConnection {
  readonly client: HostPort
  readonly destination: HostPort
}

/**
 * Encodes a PROXY protocol v2 header. If either host is not an IP address, the header reports an
 * unknown client.
 */
export function encodeProxyHeader({ client, destination }: ProxiedConnection): Uint8Array {
  const addresses = [client, destination].map(({ host }) => parseIp(host))
  const [source, target] = addresses
  if (source === undefined || target === undefined) return UNKNOWN_CLIENT_HEADER
  const isIpv4 = source.length === 4 && target.length === 4
  const { code, addressBytes } = isIpv4 ? TCP4 : TCP6
  const ports = [client, destination].flatMap(({ port }) => [port >> 8, port & 255])
  const addressPair = isIpv4 ? [...source, ...target] : [...toIpv6(source), ...toIpv6(target)]
  const head = UNKNOWN_CLIENT_HEADER.subarray(0, SIGNATURE.length + 1)
  return Uint8Array.of(...head, code, 0, 2 * addressBytes + 4, ...addressPair, ...ports)
}

/** The v2 header for a connection from an unknown client. */
export const UNKNOWN_CLIENT_HEADER = Uint8Array.of(
  ...SIGNATURE,
  (VERSION_2 << 4) | COMMANDS.proxy,
  0,
  0,
  0,
)

/** Converts an IPv4 address to an IPv4-mapped IPv6 address (RFC 4291 §2.5.5.2). */
function toIpv6(address: Uint8Array): readonly number[] {
  return address.length === 16 ? [...address] : [...Array<number>(10).fill(0), 255, 255, ...address]
}
