import type { RawHeaders } from '../../../http/headers.ts'
import type { LocalReply } from '../../../net/http/local-reply.ts'

/** Maps the HTTP statuses of Piko's error replies to gRPC status codes. */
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
const GRPC_STATUS_UNKNOWN = 2

/**
 * Builds the headers of a gRPC "Trailers-Only" error response: a single head with status 200 that
 * also serves as the trailers.
 */
export function buildGrpcErrorHeaders(reply: LocalReply): RawHeaders {
  return ['content-type', 'application/grpc', ...buildGrpcStatusTrailers(reply)]
}

/** Builds the trailers that report an error after the response has started. */
export function buildGrpcStatusTrailers({ status, error }: LocalReply): RawHeaders {
  const grpcStatus = String(GRPC_STATUSES.get(status) ?? GRPC_STATUS_UNKNOWN)
  return ['grpc-status', grpcStatus, 'grpc-message', percentEncode(error)]
}

/** Percent-encodes `%` and everything except printable ASCII. */
function percentEncode(text: string): string {
  return Array.from(Buffer.from(text), (byte) =>
    byte >= 0x20 && byte < 0x7f && byte !== 0x25
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`,
  ).join('')
}
