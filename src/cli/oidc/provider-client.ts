import * as openId from 'openid-client'
import { readMetadata } from '#io/auth/keys/issuer-metadata.ts'
import { readDocument } from '#io/auth/keys/jwks-document.ts'
import { createProviderFetch } from '#io/auth/keys/provider-fetch.ts'
import { isSecureUrl } from '#io/net/http/secure-url.ts'
import { isObject, tryParseJson } from '#std/shape.ts'
import type { ProviderSettings } from '../contexts/context-file.ts'

const DISCOVERY_TIMEOUT_MS = 5_000
/** Longer than for discovery, because abandoning a refresh can lose a rotated refresh token. */
const REQUEST_TIMEOUT_MS = 15_000
/** The node checks a token's times, so a wrong clock on this machine need not prevent a login. */
const CLOCK_TOLERANCE_S = 86_400

/** Discovers the provider, and configures a public client (RFC 8252 §8.4). */
export async function discoverProvider({
  issuer,
  clientId,
  clientSecret,
}: ProviderSettings): Promise<openId.Configuration> {
  requireSecureUrl(issuer)
  const metadata = await readMetadata(issuer, async (url) =>
    readDocument(url, DISCOVERY_TIMEOUT_MS),
  )
  const client = new openId.Configuration(
    metadata as openId.ServerMetadata,
    clientId,
    { [openId.clockTolerance]: CLOCK_TOLERANCE_S },
    clientSecret ? openId.ClientSecretPost(clientSecret) : openId.None(),
  )
  client[openId.customFetch] = withStandardDeviceResponse(createProviderFetch(REQUEST_TIMEOUT_MS))
  // oxlint-disable-next-line typescript/no-deprecated -- HTTP is allowed only for localhost
  if (new URL(issuer).protocol === 'http:') openId.allowInsecureRequests(client)
  return client
}

/** Google calls the `verification_uri` of RFC 8628 §3.2 `verification_url`. */
function withStandardDeviceResponse(send: openId.CustomFetch): openId.CustomFetch {
  return async (url, options) => {
    const response = await send(url, options)
    const body = tryParseJson(await response.clone().text())
    if (!response.ok || !isObject(body) || !('verification_url' in body)) return response
    return Response.json({ verification_uri: body['verification_url'], ...body })
  }
}

/** Whether the provider responded with one of these OAuth error codes. */
export function isOAuthError(error: unknown, ...codes: readonly string[]): boolean {
  return error instanceof openId.ResponseBodyError && codes.includes(error.error)
}

/** Returns the URL if it is https, or http on loopback. Throws otherwise. */
export function requireSecureUrl(url: string): string {
  if (/^https?:\/\//i.test(url) && URL.canParse(url) && isSecureUrl(new URL(url))) return url
  throw new Error(`${url} must be an https URL`)
}

/**
 * Builds the parameters that request an access token for the node. Providers read either `audience`
 * or `resource` (RFC 8707). If the audience is the client id, the ID token already has it.
 */
export function getAudienceParameters({
  audience,
  clientId,
}: ProviderSettings): Record<string, string> {
  if (audience === clientId) return {}
  return { audience, ...(/^(https?|urn):/.test(audience) && { resource: audience }) }
}
