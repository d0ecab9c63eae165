/** Characters that no endpoint id may have: route keys are separated by one, and logs gain too. */
const CONTROL_CHARACTERS = /\p{Cc}/u

/**
 * The longest route key: its length has one byte in the preamble of a relay (relay/preamble.ts).
 * The limit is the same wherever a node receives an endpoint id, and on every node.
 */
export const ROUTE_KEY_BYTES_MAX = 255

/** Why a node refuses an endpoint's id; undefined when it does not. */
export function endpointIdError(id: string, tenantId: string): string | undefined {
  if (id === '') return 'endpoint id is empty'
  if (CONTROL_CHARACTERS.test(id)) return 'endpoint id has control characters'
  // A route key is the tenant, a separator and the id.
  const bytesMax = ROUTE_KEY_BYTES_MAX - (tenantId === '' ? 0 : Buffer.byteLength(tenantId) + 1)
  if (Buffer.byteLength(id) <= bytesMax) return undefined
  const whose = tenantId === '' ? '' : `, the limit for tenant ${tenantId}`
  return `endpoint id is longer than ${bytesMax} bytes${whose}`
}
