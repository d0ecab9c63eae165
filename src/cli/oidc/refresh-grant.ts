import { refreshTokenGrant } from 'openid-client'
import { toProviderFailure } from '#io/auth/keys/provider-failure.ts'
import type { ProviderSession } from '../contexts/context-file.ts'
import { discoverProvider, getAudienceParameters, isOAuthError } from './provider-client.ts'
import { selectToken } from './select-token.ts'

export interface RefreshResult {
  /** Must be saved even if there is an error, because the refresh token may have been rotated. */
  readonly changes: { readonly oidc: ProviderSession; readonly token?: string }
  readonly error?: Error
}

/** Redeems the refresh token. Removes it from the session only if a retry cannot succeed. */
export async function redeemRefreshToken(session: ProviderSession): Promise<RefreshResult> {
  try {
    const client = await discoverProvider(session)
    const parameters = getAudienceParameters(session)
    const response = await refreshTokenGrant(client, session.refreshToken, parameters)
    const oidc = { ...session, refreshToken: response.refresh_token ?? session.refreshToken }
    const selected = selectToken(response, session.audience)
    if (selected instanceof Error) return { changes: { oidc }, error: selected }
    return { changes: { token: selected.token, oidc: { ...oidc, ...selected.times } } }
  } catch (error) {
    if (needsNewLogin(error, session))
      return { changes: { oidc: { ...session, refreshToken: '' } } }
    const { reason } = toProviderFailure(error)
    return { changes: { oidc: session }, error: new Error(`${session.issuer}: ${reason}`) }
  }
}

function needsNewLogin(error: unknown, { clientSecret }: ProviderSession): boolean {
  // An ended session is `invalid_grant` in RFC 6749 §5.2, but `invalid_request` at Dex.
  if (isOAuthError(error, 'invalid_grant', 'invalid_request')) return true
  // Only a login fetches a rotated client secret from the node.
  return clientSecret !== undefined && isOAuthError(error, 'invalid_client')
}
