import { fieldValue, type Fields } from './fields.ts'

/** Whether a message is one of gRPC. gRPC-Web has statuses in bodies, and takes HTTP errors. */
export function isGrpc(fields: Readonly<Fields>): boolean {
  const type = fieldValue(fields, 'content-type')
  return type !== undefined && /^application\/grpc(?:[+;]|$)/i.test(type)
}
