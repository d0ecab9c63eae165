import type { Fields } from '../../../http/fields.ts'
import type { LocalReply } from '../../../net/http/local-reply.ts'

/** The gRPC status of each HTTP status with which Piko refuses requests. */
const GRPC_STATUSES: ReadonlyMap<number, number> = new Map([
  [400, 3], // INVALID_ARGUMENT
  [401, 16], // UNAUTHENTICATED
  [403, 7], // PERMISSION_DENIED
  [408, 4], // DEADLINE_EXCEEDED
  [429, 8], // RESOURCE_EXHAUSTED
  [431, 8],
  [502, 14], // UNAVAILABLE
  [503, 14],
  [504, 4],
])
const UNKNOWN = 2

/**
 * An error response in the form that gRPC clients read: a head that is also the trailers, with
 * status 200 (the "Trailers-Only" of the gRPC protocol over HTTP/2).
 */
export function grpcErrorFields(reply: LocalReply): Fields {
  return ['content-type', 'application/grpc', ...grpcStatusFields(reply)]
}

/** An error response as the trailers of a response that has begun. */
export function grpcStatusFields({ status, error }: LocalReply): Fields {
  const grpcStatus = String(GRPC_STATUSES.get(status) ?? UNKNOWN)
  return ['grpc-status', grpcStatus, 'grpc-message', percentEncoded(error)]
}

/** Printable ASCII except `%` stands for itself. */
function percentEncoded(text: string): string {
  return Array.from(Buffer.from(text), (byte) =>
    byte >= 0x20 && byte < 0x7f && byte !== 0x25
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`,
  ).join('')
}
