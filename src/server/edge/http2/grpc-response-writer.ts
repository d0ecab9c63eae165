import type { Fields } from '../../../http/fields.ts'
import { isGrpc } from '../../../http/grpc.ts'
import type { BodyFraming } from '../../../http1/body/body-framing.ts'
import type { ResponseHead } from '../../../http2/message.ts'
import type { SentResponse } from '../../../net/edge/client-request.ts'
import type { LocalReply } from '../../../net/http/local-reply.ts'
import { grpcErrorFields, grpcStatusFields } from './grpc-error.ts'
import { Http2ResponseWriter } from './http2-response-writer.ts'

/**
 * Writes the response to a gRPC call, reporting Piko's errors as a gRPC status both before and
 * after the head is sent. A stream reset would not do: the only code that maps to UNAVAILABLE is
 * REFUSED_STREAM, which makes clients retry the call (gRPC's PROTOCOL-HTTP2, "Errors").
 */
export class GrpcResponseWriter extends Http2ResponseWriter {
  /** Set once the head is sent, if the service responded with gRPC. */
  private messages: GrpcMessages | undefined
  /**
   * Bytes promised by Content-Length that have not been sent yet. Trailers can be sent only when
   * this is 0.
   */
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

/** The message prefix: a compression flag and a four-byte length. */
const PREFIX_BYTES = 5

/** The largest message that is buffered until it is complete. */
export const HELD_MESSAGE_BYTES_MAX = 64 * 1024

/**
 * Forwards a gRPC response body in whole messages, so that a status can follow if the upstream
 * dies. Some clients report INTERNAL after a partial message, whatever the status says. Clients
 * cannot use a partial message, so buffering adds no latency. Large messages are streamed without
 * buffering.
 */
export class GrpcMessages {
  private readonly pass: (bytes: Uint8Array) => void
  /**
   * A buffer sized for the prefix or, once that is complete, for the whole message. Undefined
   * between messages.
   */
  private held: Buffer | undefined
  private heldBytes = 0
  /**
   * The remaining bytes of a large message that is being streamed. Infinite if the body is not
   * gRPC-framed.
   */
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

  /**
   * Forwards any buffered bytes. A partial message at the end of the body is passed on as the
   * service sent it.
   */
  flush(): void {
    const { held, heldBytes } = this
    this.held = undefined
    this.heldBytes = 0
    if (held !== undefined) this.pass(held.subarray(0, heldBytes))
  }

  /** Copies bytes into the buffer and returns the index after the last byte consumed. */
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

/**
 * Returns the size of the message at `offset`, including its prefix, or Infinity if the prefix is
 * invalid.
 */
function sizeAt(bytes: Uint8Array, at: number): number {
  if ((bytes[at] as number) > 1) return Infinity
  let length = 0
  for (let i = 1; i < PREFIX_BYTES; i++) length = 256 * length + (bytes[at + i] as number)
  return PREFIX_BYTES + length
}
