import { fieldValue, type Fields } from '../../../http/fields.ts'
import type { ErrorResponse } from '../../../net/http/error-response.ts'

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

/** Whether a request is a gRPC call. gRPC-Web has statuses in bodies, and takes HTTP errors. */
export function isGrpc(fields: Readonly<Fields>): boolean {
  const type = fieldValue(fields, 'content-type')
  return type !== undefined && /^application\/grpc(?:[+;]|$)/i.test(type)
}

/**
 * An error response in the form that gRPC clients read: a head that is also the trailers, with
 * status 200 (the "Trailers-Only" of the gRPC protocol over HTTP/2).
 */
export function grpcErrorFields({ status, error }: ErrorResponse): Fields {
  return [
    'content-type',
    'application/grpc',
    'grpc-status',
    String(GRPC_STATUSES.get(status) ?? UNKNOWN),
    'grpc-message',
    percentEncoded(error),
  ]
}

/** Printable ASCII except `%` stands for itself. */
function percentEncoded(text: string): string {
  return Array.from(Buffer.from(text), (byte) =>
    byte >= 0x20 && byte < 0x7f && byte !== 0x25
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`,
  ).join('')
}
