import { headerValue, type RawHeaders } from './headers.ts'

/**
 * Whether a message is gRPC. gRPC-Web does not count: it carries its status in the body and accepts
 * plain HTTP errors.
 */
export function isGrpc(headers: Readonly<RawHeaders>): boolean {
  const type = headerValue(headers, 'content-type')
  return type !== undefined && /^application\/grpc(?:[+;]|$)/i.test(type)
}
