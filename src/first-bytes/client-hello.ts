import { hostNameOf, isHostOrWildcard } from '../std/host-name.ts'

/**
 * - undefined: more bytes are needed
 * - hello: `serverName` is the host that the client asks for (SNI), as it was sent; `isAcme`
 *   marks a client that offers only the protocol of TLS-ALPN-01
 * - invalid: no TLS, or no ClientHello that has one reading
 */
export type ClientHello =
  | { readonly kind: 'hello'; readonly serverName: string | undefined; readonly isAcme?: true }
  | { readonly kind: 'invalid' }
  | undefined

/** The largest ClientHello; those of browsers with post-quantum keys have about 2 KiB. */
export const HELLO_BYTES_MAX = 16_384

/**
 * The largest ClientHello with the headers of its records, which a client may make as short as it
 * likes.
 */
export const HELLO_RECORDS_BYTES_MAX = 2 * HELLO_BYTES_MAX

const RECORD_HEADER_BYTES = 5
const RECORD_BYTES_MAX = 16_384
const HANDSHAKE_RECORD = 22
const MESSAGE_HEADER_BYTES = 4
/** Room for nearly all messages, so that a connection does not cost the memory of the largest. */
const MESSAGE_BYTES_FIRST = 2_048
const CLIENT_HELLO = 1
const SERVER_NAME_EXTENSION = 0
const HOST_NAME = 0
const ALPN_EXTENSION = 16

/** The protocol with which an authority checks a challenge (RFC 8737 §3). */
export const ACME_PROTOCOL = 'acme-tls/1'

const INVALID = { kind: 'invalid' } as const

/**
 * Reads the ClientHello at the beginning of a TLS connection (RFC 8446 §4.1.2), which may be spread
 * over any number of records:
 *
 *     record 22, 3.x, length │ ClientHello, part 1 ║ record 22, 3.x, length │ part 2 …
 *
 * With Encrypted ClientHello (ECH) the name is that of the outer ClientHello: the inner one is for
 * the server that has its key.
 */
export class ClientHelloReader {
  /** The header of the present record, and then the message without any record headers. */
  private readonly header: number[] = []
  private message = new Uint8Array(MESSAGE_BYTES_FIRST)
  private messageBytes = 0
  /** The bytes that are left of the present record. */
  private recordBytes = 0
  private totalBytes = 0
  private result: ClientHello

  /** Takes the next bytes of the connection. Bytes after the ClientHello are ignored. */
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

  /** The message with room for more bytes: all that it may have, once it is a large one. */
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
    // Which of two counts depends on the reader.
    if (serverNames !== undefined) return INVALID
    serverNames = content
  }
  if (hello.isBroken || !hello.isAtEnd || extensions.isBroken) return INVALID
  if (serverNames === undefined) return { kind: 'hello', serverName: undefined }
  const serverName = parseServerName(serverNames)
  if (serverName === undefined) return INVALID
  return { kind: 'hello', serverName, ...(isAcme && { isAcme }) }
}

/** Reads the list of protocols (RFC 7301 §3.1). */
function offersOnlyAcme(extension: Cursor): boolean {
  const list = extension.vector(2)
  const first = list.vector(1).rest()
  return list.isAtEnd && !list.isBroken && String.fromCharCode(...first) === ACME_PROTOCOL
}

/** The only name in the extension (RFC 6066 §3); undefined if it is malformed or not alone. */
function parseServerName(extension: Cursor): string | undefined {
  const list = extension.vector(2)
  const type = list.number(1)
  const name = list.vector(2)
  const isWhole = extension.isAtEnd && list.isAtEnd && type === HOST_NAME
  if (!isWhole || extension.isBroken || list.isBroken || name.isBroken) return undefined
  const host = String.fromCharCode(...name.rest())
  // An asterisk and a port are part of other notations.
  return isHostOrWildcard(hostNameOf(host)) && !/[*:]/.test(host) ? host : undefined
}

/** Reads numbers and vectors of TLS. Beyond the end it gives zeros, and is broken. */
class Cursor {
  private readonly bytes: Uint8Array
  private at = 0
  isBroken = false

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  /** A broken cursor is at its end, so that loops stop. */
  get isAtEnd(): boolean {
    return this.isBroken || this.at === this.bytes.length
  }

  skip(count: number): void {
    this.at += count
    if (this.at <= this.bytes.length) return
    this.at = this.bytes.length
    this.isBroken = true
  }

  /** A number of `size` bytes, the highest first. */
  number(size: number): number {
    const start = this.at
    this.skip(size)
    if (this.isBroken) return 0
    return this.bytes.subarray(start, this.at).reduce((sum, byte) => sum * 256 + byte, 0)
  }

  /** Bytes after their length, which has `size` bytes. */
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
