import type { AgentConfig } from '#agent/settings.ts'
import { parseAccountName } from '#io/auth/tokens/account.ts'
import { readPikoToken } from '#io/jwt/piko-token.ts'
import { fetchAccountInfo, fetchEndpointStatus } from '#sdk/connect/node-queries.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { maskUrls } from '#std/mask-url.ts'
import { shellQuote } from '#std/shell-quote.ts'
import type { EndpointLogin } from './endpoint-login.ts'
import { readTokenExpiry } from './login-expiry.ts'
import { toQueryTarget } from './query-target.ts'

type ConnectSettings = Pick<
  AgentConfig['connect'],
  'url' | 'token' | 'tenantId' | 'tls' | 'proxyUrl' | 'timeoutMs'
>

/** Asks the node whose token this is. Returns the JSON document of `piko whoami`. */
export async function fetchIdentity(connect: ConnectSettings, login: EndpointLogin | undefined) {
  const { url, tls, tenantId } = login ?? connect
  const token = login === undefined ? connect.token.reveal() : await login.token()
  const target = {
    ...toQueryTarget({ url, token, tls, tenantId: connect.tenantId || tenantId }),
    connectTimeoutMs: connect.timeoutMs,
    ...(connect.proxyUrl !== '' && { proxyUrl: new URL(connect.proxyUrl) }),
  }
  const info = await fetchAccountInfo(target).catch((error: unknown) => {
    if (!(error instanceof PikoError) || error.status !== 401) throw error
    throw new Error(`${maskUrls(url)} rejected your login`, { cause: error })
  })
  if (info === undefined) throw new Error(`${maskUrls(url)} does not support accounts`)
  const shares = []
  for (const id of info.shares ?? []) {
    const status = await fetchEndpointStatus(target, id)
    const command = status?.tcp_only ? `piko forward ${shellQuote(id)} <port>` : undefined
    shares.push({ endpoint_id: id, url: command ? undefined : status?.url, command })
  }
  const { email } = readPikoToken(token).exactClaims
  const prefix = info.public_prefix ?? info.private_prefix ?? ''
  return {
    account: info.sharing ? parseAccountName(prefix) : undefined,
    subject: info.subject,
    email: typeof email === 'string' ? email : undefined,
    url: maskUrls(url),
    tenant_id: target.tenantId,
    expires_at: readTokenExpiry(token),
    refreshable: Boolean(login?.read().oidc?.refreshToken),
    shares: info.shares && shares,
    shares_total: info.shares_total,
  }
}

/** Rewrites the document for people. */
export function toIdentityView(identity: Awaited<ReturnType<typeof fetchIdentity>>): object {
  const { account, subject, url, shares, shares_total: total = 0 } = identity
  const rows = shares?.map((share) => ({
    address: share.url ?? share.command ?? share.endpoint_id,
  }))
  return {
    account: account ?? 'none',
    subject,
    email: identity.email,
    url,
    tenant: identity.tenant_id,
    expires: identity.refreshable
      ? 'when your identity provider ends the session'
      : (identity.expires_at ?? 'never'),
    shares: rows?.length === 0 ? 'none' : rows,
    shares_not_shown: total - (shares?.length ?? 0) || undefined,
  }
}
