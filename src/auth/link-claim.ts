import { endpointIdError } from '../net/endpoint-id.ts'
import { hostNameOf, isHostOrWildcard } from '../std/host-name.ts'
import { isObject } from '../std/shape.ts'
import type { Claims } from './claims.ts'

/** The parameter of a URL that holds the token of a link. */
export const LINK_PARAMETER = 'piko-link'

/** The token becomes a cookie, and browsers keep 4,096 bytes with the name (RFC 6265 §6.1). */
export const LINK_CHARACTERS_MAX = 4_000

/** What a refusal says that the claims of a link must be. */
export const LINK_FORM = 'a host in link and one endpoint in connect, both as texts, and exp'

/** The only place that a link opens. */
export interface LinkClaim {
  readonly host: string
  readonly endpointId: string
  readonly tenantId: string | undefined
}

/** Whether the claims are marked as those of a link, well-formed or not. */
export function isLink({ piko }: Claims): boolean {
  return isObject(piko) && piko['link'] !== undefined
}

/**
 * Reads the claims of a link; undefined when they are malformed.
 *
 *     "exp": 1798448400,
 *     "piko": { "link": "preview-42.example.com", "connect": "preview-42", "tenant_id": "acme" }
 *
 * `connect` is a text and no list. That is why releases without links refuse the token on every
 * port: they would ignore `link`, and take it for a bearer token.
 */
export function readLink({ piko, exp }: Claims): LinkClaim | undefined {
  if (!isObject(piko) || typeof exp !== 'number' || !Number.isFinite(exp)) return undefined
  const { link, connect, tenant_id: tenantId = '', ...others } = piko
  if (typeof link !== 'string' || typeof connect !== 'string') return undefined
  if (typeof tenantId !== 'string' || Object.keys(others).length > 0) return undefined
  const host = hostNameOf(link)
  if (!isHostOrWildcard(host) || `${host}${connect}`.includes('*')) return undefined
  if (endpointIdError(connect, '') !== undefined) return undefined
  return { host, endpointId: connect, tenantId: tenantId || undefined }
}
