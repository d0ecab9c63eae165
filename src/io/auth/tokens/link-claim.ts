import { validateEndpointId } from '../../net/endpoint-id.ts'
import { normalizeHost, isHostOrWildcard } from '#std/host-name.ts'
import { isObject, isStringArray } from '#std/shape.ts'
import type { Claims } from '../../jwt/claims.ts'

/** The query parameter that carries a share link's token. */
export const SHARE_LINK_PARAMETER = 'piko-link'

/**
 * Maximum length of a share link token. It is stored in a cookie, and browsers limit cookies to
 * 4,096 bytes including the name (RFC 6265 §6.1).
 */
export const SHARE_LINK_CHARACTERS_MAX = 4_000

/** Maximum number of endpoints of one share link. Each of them takes a cookie. */
export const SHARE_LINK_ENDPOINTS_MAX = 8

/** The expected shape of a share link's claims, as reported when a token is rejected. */
export const SHARE_LINK_FORMAT_HINT =
  'a host string in piko.link, one endpoint string in piko.connect, and an exp claim; ' +
  `piko.also_connect may list up to ${SHARE_LINK_ENDPOINTS_MAX - 1} more endpoints`

/** The single host and the endpoints that a share link gives access to. */
export interface ShareLinkClaim {
  readonly host: string
  readonly endpointIds: readonly string[]
  readonly tenantId: string | undefined
}

/** Whether the claims are marked as a share link, even if they are malformed. */
export function isShareLink({ piko: pikoClaim }: Claims): boolean {
  return isObject(pikoClaim) && pikoClaim['link'] !== undefined
}

/**
 * Parses a share link's `piko` claim. Returns undefined if it is malformed.
 *
 *     "piko": { "link": "preview-42.example.com", "connect": "preview-42", "tenant_id": "acme" }
 *
 * `connect` is deliberately a string rather than a list. This makes releases without share link
 * support reject the token on every port. With a list, those releases would ignore `link` and
 * accept the token as an ordinary bearer token. Further endpoints of the host are therefore listed
 * in a separate property: `"also_connect": ["api-42"]`.
 */
export function readLink({ piko: pikoClaim }: Claims): ShareLinkClaim | undefined {
  if (!isObject(pikoClaim)) return undefined
  const {
    link,
    connect,
    also_connect: otherIds = [],
    tenant_id: tenantId = '',
    ...extraClaims
  } = pikoClaim
  if (typeof link !== 'string' || typeof connect !== 'string') return undefined
  if (typeof tenantId !== 'string' || Object.keys(extraClaims).length > 0) return undefined
  const host = normalizeHost(link)
  if (!isHostOrWildcard(host) || host.includes('*') || !isStringArray(otherIds)) return undefined
  const endpointIds = [...new Set([connect, ...otherIds])]
  if (endpointIds.length > SHARE_LINK_ENDPOINTS_MAX) return undefined
  if (endpointIds.some((id) => id.includes('*') || validateEndpointId(id, '') !== undefined))
    return undefined
  return { host, endpointIds, tenantId: tenantId || undefined }
}
