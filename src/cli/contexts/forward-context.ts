import type { ForwardTcpConfig } from '#forward/settings.ts'
import { isSecureUrl } from '#io/net/http/secure-url.ts'
import { UsageError } from '#io/command/usage.ts'
import { type EndpointLogin, getEndpointLogin } from './endpoint-login.ts'
import { watchLoginExpiry } from './login-expiry.ts'
import type { ContextInvocation } from './select-login.ts'

/** Returns the login for `piko forward ENDPOINT`, or undefined if the command has its own URL. */
export function selectForwardLogin(
  invocation: ContextInvocation<ForwardTcpConfig>,
): EndpointLogin | undefined {
  const { config, context, source } = invocation
  if (context.env['PIKO_URL'] || source.valueSources.get('connect.url') !== 'default')
    return undefined
  const login = getEndpointLogin(invocation)
  if (login === undefined) {
    throw new UsageError(
      config.connect.token.isSet
        ? 'PIKO_TOKEN or connect.token overrides your login; unset it, or pass --connect.url'
        : 'you are not logged in; run piko login <url>, or pass --connect.url',
    )
  }
  if (isSecureUrl(new URL(login.url)) && !isSecureUrl(new URL(login.proxyUrl)))
    throw new Error(`refusing to send your token to ${login.proxyUrl}, which does not use TLS`)
  watchLoginExpiry(login.read, context)
  return login
}

/** Applies the login's URL, tenant and TLS settings. */
export function withLogin(
  config: ForwardTcpConfig,
  login: EndpointLogin | undefined,
): ForwardTcpConfig {
  if (login === undefined) return config
  const tenantId = config.connect.tenantId || login.tenantId
  return {
    ...config,
    connect: { ...config.connect, url: login.proxyUrl, tls: login.tls, tenantId },
  }
}
