import { fieldValue, type Fields } from './fields.ts'

/**
 * Whether a message is gRPC. gRPC-Web does not count: it carries its status in the body and accepts
 * plain HTTP errors.
 */
export function isGrpc(fields: Readonly<Fields>): boolean {
  const type = fieldValue(fields, 'content-type')
  return type !== undefined && /^application\/grpc(?:[+;]|$)/i.test(type)
}
