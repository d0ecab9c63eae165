import { shapeValidator } from '#std/shape.ts'
import { defineCall, parseNoBody } from '../../cluster/rpc/call.ts'

/**
 * RPC that checks whether an ACME challenge response has been replicated to every process of a
 * node.
 */
export const HAS_CHALLENGE_CALL = defineCall<
  { readonly key: string; readonly keyAuthorization: string },
  boolean
>({
  name: 'acme.has-challenge',
  parse: shapeValidator({ key: 'text', keyAuthorization: 'text' }),
  merge: (results) => results.every(Boolean),
})

/** RPC that returns a node's `acme.directory`, or '' if none of its ports has `tls.acme`. */
export const DIRECTORY_CALL = defineCall<null, string>({
  name: 'acme.directory',
  parse: parseNoBody,
  merge: 'primary',
})
