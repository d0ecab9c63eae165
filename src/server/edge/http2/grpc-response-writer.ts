import type { Fields } from '../../../http/fields.ts'
import { isGrpc } from '../../../http/grpc.ts'
import type { BodyFraming } from '../../../http1/body/body-framing.ts'
import type { ResponseHead } from '../../../http2/message.ts'
import type { SentResponse } from '../../../net/edge/client-request.ts'
import type { LocalReply } from '../../../net/http/local-reply.ts'
import { grpcErrorFields, grpcStatusFields } from './grpc-error.ts'
import { GrpcMessages } from './grpc-messages.ts'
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
