import type { Fields } from '../../../http/fields.ts'
import { isGrpc } from '../../../http/grpc.ts'
import type { BodyFraming } from '../../../http1/body/body-framing.ts'
import type { ResponseHead } from '../../../http2/message.ts'
import type { SentResponse } from '../../../net/edge/client-request.ts'
import type { LocalReply } from '../../../net/http/local-reply.ts'
import { grpcErrorFields, grpcStatusFields } from './grpc-error.ts'
import { Http2ResponseWriter } from './http2-response-writer.ts'

/**
 * Writes the response to a gRPC call, in which Piko's own errors are a status, before the head and
 * after it. No reset can say UNAVAILABLE but REFUSED_STREAM, on which clients repeat the call
 * (gRPC's PROTOCOL-HTTP2, "Errors").
 */
export class GrpcResponseWriter extends Http2ResponseWriter {
  /** Set from the head on, if the service responds with gRPC. */
  private messages: GrpcMessages | undefined
  /** Bytes that the head has announced and that have not come. Trailers cannot precede them. */
  private missingBytes = 0
  private hasRoom = true

  override head(head: ResponseHead, framing?: BodyFraming): void {
    super.head(head)
    if (framing === undefined || head.status !== 200 || !isGrpc(head.fields)) return
    if (framing.kind === 'length') this.missingBytes = framing.bytes
    this.messages = new GrpcMessages((bytes) => {
      this.missingBytes -= bytes.length
      this.hasRoom = super.data(bytes)
    })
  }

  override data(bytes: Uint8Array): boolean {
    if (this.messages === undefined) return super.data(bytes)
    this.messages.push(bytes)
    return this.hasRoom
  }

  override end(trailers: Readonly<Fields>): void {
    this.messages?.flush()
    super.end(trailers)
  }

  override sendReply(reply: LocalReply): SentResponse {
    const { status, resetCode } = reply
    if (resetCode !== undefined) return this.sendReset(status, resetCode)
    const fields = grpcErrorFields(reply)
    super.head({ status: 200, fields })
    super.end([])
    return { status, fields, byteCount: 0 }
  }

  override abort(why?: LocalReply): void {
    const mayTrail = this.messages !== undefined && this.missingBytes <= 0
    if (!mayTrail || why === undefined || why.resetCode !== undefined) super.abort(why)
    else super.end(grpcStatusFields(why))
  }

  override drained(): void {
    this.hasRoom = true
    super.drained()
  }
}

/** A flag for compression, and the length of the message in four bytes. */
const PREFIX_BYTES = 5

/** The longest message that waits until it is whole. */
export const HELD_MESSAGE_BYTES_MAX = 64 * 1024

/**
 * Passes the body of a gRPC response on in whole messages, so that a status can follow when the
 * upstream dies: some clients report INTERNAL for a part of a message, whatever the status says. No
 * client can use such a part, so nothing is delayed. Long messages pass as they come.
 */
export class GrpcMessages {
  private readonly pass: (bytes: Uint8Array) => void
  /** Has room for the prefix or, when that is whole, for the message. Undefined between them. */
  private held: Buffer | undefined
  private heldBytes = 0
  /** Bytes of a long message that are still to come; infinite if the body has no messages. */
  private passingBytes = 0

  constructor(pass: (bytes: Uint8Array) => void) {
    this.pass = pass
  }

  push(bytes: Uint8Array): void {
    let start = 0
    while (this.held !== undefined && start < bytes.length)
      start = this.fill(this.held, bytes, start)
    if (start === bytes.length) return
    let end = start + this.passingBytes
    while (end + PREFIX_BYTES <= bytes.length) {
      const size = sizeAt(bytes, end)
      if (end + size > bytes.length && size <= HELD_MESSAGE_BYTES_MAX) break
      end += size
    }
    this.passingBytes = Math.max(0, end - bytes.length)
    if (end > start)
      this.pass(start === 0 && end >= bytes.length ? bytes : bytes.subarray(start, end))
    if (end >= bytes.length) return
    this.held = Buffer.allocUnsafe(PREFIX_BYTES)
    this.push(bytes.subarray(end))
  }

  /** Passes on what is held. At the end of a body, its bytes are the service's business. */
  flush(): void {
    const { held, heldBytes } = this
    this.held = undefined
    this.heldBytes = 0
    if (held !== undefined) this.pass(held.subarray(0, heldBytes))
  }

  /** Returns the index after the bytes that it took. */
  private fill(held: Buffer, bytes: Uint8Array, start: number): number {
    const end = Math.min(bytes.length, start + held.length - this.heldBytes)
    held.set(bytes.subarray(start, end), this.heldBytes)
    this.heldBytes += end - start
    if (this.heldBytes < held.length) return end
    const size = sizeAt(held, 0)
    if (size > held.length && size <= HELD_MESSAGE_BYTES_MAX) {
      this.held = Buffer.allocUnsafe(size)
      this.held.set(held)
    } else {
      this.passingBytes = size - held.length
      this.flush()
    }
    return end
  }
}

/** The size of the message at `at` with its prefix; infinite if that is no prefix. */
function sizeAt(bytes: Uint8Array, at: number): number {
  if ((bytes[at] as number) > 1) return Infinity
  let length = 0
  for (let i = 1; i < PREFIX_BYTES; i++) length = 256 * length + (bytes[at + i] as number)
  return PREFIX_BYTES + length
}
