import { shaped } from '../../../std/shape.ts'
import { defineCall, noBody } from '../../rpc/call.ts'

/** Asks whether all processes of a node have the response to a challenge. */
export const HAS_CHALLENGE = defineCall<
  { readonly key: string; readonly keyAuthorization: string },
  boolean
>({
  name: 'acme.has-challenge',
  parse: shaped({ key: 'text', keyAuthorization: 'text' }),
  merge: (results) => results.every(Boolean),
})

/**
 * Asks for the `acme.directory` of a node. The result is '' if none of its ports has `tls.acme`.
 */
export const DIRECTORY = defineCall<null, string>({
  name: 'acme.directory',
  parse: noBody,
  merge: 'primary',
})
