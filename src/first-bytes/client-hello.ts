import { hostNameOf, isHostOrWildcard } from '../std/host-name.ts'

/**
 * The result of parsing a ClientHello:
 *
 * - undefined: more bytes are needed
 * - hello: `serverName` is the SNI host name exactly as sent; `isAcme` is set if the client offers
 *   only the TLS-ALPN-01 protocol
 * - invalid: not TLS, or a malformed or ambiguous ClientHello
 */
export type ClientHello =
  | { readonly kind: 'hello'; readonly serverName: string | undefined; readonly isAcme?: true }
  | { readonly kind: 'invalid' }
  | undefined

/** Maximum ClientHello size. Browsers with post-quantum key shares send about 2 KiB. */
export const HELLO_BYTES_MAX = 16_384

/**
 * Maximum ClientHello size including TLS record headers. A client can add a lot of overhead by
 * splitting the message into tiny records.
 */
export const HELLO_RECORDS_BYTES_MAX = 2 * HELLO_BYTES_MAX

const RECORD_HEADER_BYTES = 5
const RECORD_BYTES_MAX = 16_384
const HANDSHAKE_RECORD = 22
const MESSAGE_HEADER_BYTES = 4
/** Initial buffer size. It fits almost every ClientHello, so few connections need the maximum. */
const MESSAGE_BYTES_FIRST = 2_048
const CLIENT_HELLO = 1
const SERVER_NAME_EXTENSION = 0
const HOST_NAME = 0
const ALPN_EXTENSION = 16

/** The ALPN protocol that a CA uses to validate a TLS-ALPN-01 challenge (RFC 8737 §3). */
export const ACME_PROTOCOL = 'acme-tls/1'

const INVALID = { kind: 'invalid' } as const

/**
 * Incrementally parses the ClientHello at the start of a TLS connection (RFC 8446 §4.1.2). The
 * message may span any number of records:
 *
 *     record 22, 3.x, length │ ClientHello, part 1 ║ record 22, 3.x, length │ part 2 …
 *
 * With Encrypted ClientHello (ECH), the SNI comes from the outer ClientHello. Only the server that
 * holds the ECH key can read the inner one.
 */
export class ClientHelloReader {
  /** The current record's header. `message` accumulates the record payloads, without headers. */
  private readonly header: number[] = []
  private message = new Uint8Array(MESSAGE_BYTES_FIRST)
  private messageBytes = 0
  /** Bytes remaining in the current record. */
  private recordBytes = 0
  private totalBytes = 0
  private result: ClientHello

  /** Consumes the next chunk of the connection. Bytes after the ClientHello are ignored. */
  read(chunk: Uint8Array): ClientHello {
    const bytes = chunk.subarray(0, HELLO_RECORDS_BYTES_MAX - this.totalBytes)
    this.totalBytes += bytes.length
    for (let at = 0; at < bytes.length && this.result === undefined;) {
      if (this.recordBytes === 0) {
        this.readHeader(bytes[at] as number)
        at += 1
      } else {
        const part = bytes.subarray(at, at + this.recordBytes)
        at += part.length
        this.recordBytes -= part.length
        this.readMessage(part)
      }
    }
    if (bytes.length < chunk.length) this.result ??= INVALID
    return this.result
  }

  private readHeader(byte: number): void {
    const { header } = this
    header.push(byte)
    if (header[0] !== HANDSHAKE_RECORD || (header.length > 1 && header[1] !== 3)) {
      this.result = INVALID
    } else if (header.length === RECORD_HEADER_BYTES) {
      const [, , , high = 0, low = 0] = header.splice(0)
      this.recordBytes = high * 256 + low
      const isInvalid = this.recordBytes === 0 || this.recordBytes > RECORD_BYTES_MAX
      if (isInvalid) this.result = INVALID
    }
  }

  private readMessage(part: Uint8Array): void {
    const kept = part.subarray(0, HELLO_BYTES_MAX - this.messageBytes)
    const message = this.roomFor(kept.length)
    message.set(kept, this.messageBytes)
    this.messageBytes += kept.length
    if (message[0] !== CLIENT_HELLO) this.result = INVALID
    if (this.messageBytes < MESSAGE_HEADER_BYTES) return
    const end = MESSAGE_HEADER_BYTES + new Cursor(message.subarray(1)).number(3)
    if (end > HELLO_BYTES_MAX) this.result = INVALID
    if (this.result !== undefined || this.messageBytes < end) return
    this.result = parseHello(message.subarray(MESSAGE_HEADER_BYTES, end))
  }

  /** Returns the message buffer, grown to the maximum size if `byteCount` more bytes do not fit. */
  private roomFor(byteCount: number): Uint8Array {
    if (this.messageBytes + byteCount > this.message.length) {
      const larger = new Uint8Array(HELLO_BYTES_MAX)
      larger.set(this.message)
      this.message = larger
    }
    return this.message
  }
}

function parseHello(body: Uint8Array): ClientHello {
  const hello = new Cursor(body)
  // Version and random, session id, cipher suites, compression methods.
  hello.skip(34)
  hello.vector(1)
  hello.vector(2)
  hello.vector(1)
  // Old clients send no extensions at all.
  const extensions = hello.isAtEnd ? new Cursor(body.subarray(body.length)) : hello.vector(2)
  let serverNames: Cursor | undefined
  let isAcme = false
  while (!extensions.isAtEnd) {
    const type = extensions.number(2)
    const content = extensions.vector(2)
    if (type === ALPN_EXTENSION) isAcme = offersOnlyAcme(content)
    if (type !== SERVER_NAME_EXTENSION) continue
    // Duplicate SNI extensions are ambiguous: parsers disagree on which one applies.
    if (serverNames !== undefined) return INVALID
    serverNames = content
  }
  if (hello.isBroken || !hello.isAtEnd || extensions.isBroken) return INVALID
  if (serverNames === undefined) return { kind: 'hello', serverName: undefined }
  const serverName = parseServerName(serverNames)
  if (serverName === undefined) return INVALID
  return { kind: 'hello', serverName, ...(isAcme && { isAcme }) }
}

/** Whether the ALPN protocol list (RFC 7301 §3.1) contains only `acme-tls/1`. */
function offersOnlyAcme(extension: Cursor): boolean {
  const list = extension.vector(2)
  const first = list.vector(1).rest()
  return list.isAtEnd && !list.isBroken && String.fromCharCode(...first) === ACME_PROTOCOL
}

/**
 * Parses the SNI extension (RFC 6066 §3). Returns undefined if it is malformed or does not contain
 * exactly one host name.
 */
function parseServerName(extension: Cursor): string | undefined {
  const list = extension.vector(2)
  const type = list.number(1)
  const name = list.vector(2)
  const isWhole = extension.isAtEnd && list.isAtEnd && type === HOST_NAME
  if (!isWhole || extension.isBroken || list.isBroken || name.isBroken) return undefined
  const host = String.fromCharCode(...name.rest())
  // The host helpers accept wildcards and ports, but neither is valid in SNI.
  return isHostOrWildcard(hostNameOf(host)) && !/[*:]/.test(host) ? host : undefined
}

/**
 * Reads TLS integers and length-prefixed vectors. Reading past the end returns zeros and sets
 * `isTruncated`.
 */
class Cursor {
  private readonly bytes: Uint8Array
  private at = 0
  isBroken = false

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  /** Also true after reading past the end, so that loops terminate. */
  get isAtEnd(): boolean {
    return this.isBroken || this.at === this.bytes.length
  }

  skip(count: number): void {
    this.at += count
    if (this.at <= this.bytes.length) return
    this.at = this.bytes.length
    this.isBroken = true
  }

  /** Reads a big-endian unsigned integer of `size` bytes. */
  number(size: number): number {
    const start = this.at
    this.skip(size)
    if (this.isBroken) return 0
    return this.bytes.subarray(start, this.at).reduce((sum, byte) => sum * 256 + byte, 0)
  }

  /** Reads a vector with a length prefix of `size` bytes. */
  vector(size: number): Cursor {
    const length = this.number(size)
    const start = this.at
    this.skip(length)
    const content = new Cursor(this.bytes.subarray(start, this.at))
    content.isBroken = this.isBroken
    return content
  }

  rest(): Uint8Array {
    return this.bytes.subarray(this.at)
  }
}
