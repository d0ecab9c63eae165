import type { TokenEndpointResponse } from 'openid-client'
import { unverifiedClaims } from '#io/jwt/unverified-claims.ts'
import type { ProviderSession } from '../contexts/context-file.ts'

/** `iat` and `exp` have a resolution of one second. */
const ROUNDING_MS = 1_000

export interface SelectedToken {
  readonly token: string
  /** Says which token was selected, and why. */
  readonly description: string
  readonly times: Pick<ProviderSession, 'receivedAtMs' | 'expiresAtMs'>
}

/**
 * Selects the access token if it is a JWT for `audience`, or else the ID token if that is. Returns
 * an error if neither is, so that a node never receives a token meant for another service.
 */
export function selectToken(
  response: TokenEndpointResponse,
  audience: string,
): SelectedToken | Error {
  const { access_token: accessToken, id_token: idToken = '', expires_in: expiresInS } = response
  const accessProblem = checkAudience(accessToken, audience)
  if (accessProblem === undefined) {
    const times = getTimes(accessToken, expiresInS)
    return { token: accessToken, description: 'access token', times }
  }
  const idProblem = checkAudience(idToken, audience)
  if (idProblem === undefined) {
    const description = `ID token, because the access token ${accessProblem}`
    return { token: idToken, description, times: getTimes(idToken) }
  }
  return new Error(
    `the node needs a JWT for the audience "${audience}", but the access token ${accessProblem} ` +
      `and the ID token ${idProblem}; ask the operator to check the audience in auth.issuers`,
  )
}

function checkAudience(token: string, audience: string): string | undefined {
  if (token === '') return 'is missing'
  const { aud = [], exp } = unverifiedClaims(token)
  if (typeof exp !== 'number') return 'is opaque'
  return [aud].flat().includes(audience) ? undefined : `is for ${JSON.stringify(aud)}`
}

/** Computes the expiry from the token's lifetime, so that clock skew does not affect it. */
function getTimes(token: string, expiresInS = Number.POSITIVE_INFINITY): SelectedToken['times'] {
  const receivedAtMs = Date.now()
  const { iat, exp } = unverifiedClaims(token)
  const issuedAtS = typeof iat === 'number' ? iat : receivedAtMs / 1_000
  const lifetimeMs = Math.round(Math.min(Number(exp) - issuedAtS, expiresInS) * 1_000)
  const expiresAtMs = Math.min(receivedAtMs + lifetimeMs - ROUNDING_MS, Number.MAX_SAFE_INTEGER)
  return { receivedAtMs, expiresAtMs: Math.max(expiresAtMs, receivedAtMs) }
}
