import { type Fields, listMembers } from '../../http/fields.ts'
import { ERROR_RESPONSES, type ErrorResponse } from '../../net/http/error-response.ts'

/**
 * Each pass through Piko adds this field (RFC 8586). Via would do the same, but servers such as
 * nginx stop compressing when they see it.
 */
export const LOOP_FIELD = ['CDN-Loop', 'piko'] as const

/** A service may call other endpoints with the fields of its request, so one pass is no loop. */
const PASSES_MAX = 10

/** The response to a request that runs in a circle (RFC 9110 §7.6). */
export function loopRefusal(fields: Readonly<Fields>): ErrorResponse | undefined {
  const passes = listMembers(fields, 'cdn-loop').filter((member) => member === LOOP_FIELD[1])
  return passes.length >= PASSES_MAX ? ERROR_RESPONSES.loop : undefined
}
