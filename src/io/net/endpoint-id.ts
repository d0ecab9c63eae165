/**
 * Control characters are forbidden in endpoint IDs. They would garble logs, and route keys use a
 * control character as the separator.
 */
const CONTROL_CHARACTERS = /\p{Cc}/u

/**
 * Maximum route key length, because the relay preamble encodes it in one byte (relay/preamble.ts).
 * Every node enforces the same limit wherever it accepts an endpoint ID.
 */
export const ROUTE_KEY_BYTES_MAX = 255

/** Validates an endpoint ID. Returns an error message, or undefined if the ID is valid. */
export function validateEndpointId(id: string, tenantId: string): string | undefined {
  if (id === '') return 'endpoint id is empty'
  if (CONTROL_CHARACTERS.test(id)) return 'endpoint id has control characters'
  // A route key consists of the tenant ID, a separator and the endpoint ID.
  const bytesMax = ROUTE_KEY_BYTES_MAX - (tenantId === '' ? 0 : Buffer.byteLength(tenantId) + 1)
  // A UTF-16 code unit takes at most 3 bytes.
  if (3 * id.length <= bytesMax || Buffer.byteLength(id) <= bytesMax) return undefined
  const tenantSuffix = tenantId === '' ? '' : `, the limit for tenant ${tenantId}`
  return `endpoint id is longer than ${bytesMax} bytes${tenantSuffix}`
}

/** Tenant ids are limited to characters that are safe in logs, URLs, file names and gossip keys. */
export function isTenantId(id: string): boolean {
  return id === '' || /^[A-Za-z0-9._-]{1,64}$/.test(id)
}
