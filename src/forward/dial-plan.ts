import { parseTarget } from '#core/protocol/target.ts'
import type { DialStreamOptions } from '#sdk/dial-stream.ts'
import type { ClientTlsFiles } from '#io/net/tls/client-tls-files.ts'
import type { ForwardLogin } from './forward-login.ts'
import type { ForwardConfig, PortConfig } from './settings.ts'

/**
 * Builds the dial options for a forwarded port's endpoint. `connect` returns the current settings.
 */
export function buildDialPlan(
  { endpointId, target }: Pick<PortConfig, 'endpointId' | 'target'>,
  connect: () => ForwardConfig['connect'],
  tls: Pick<ClientTlsFiles, 'current'>,
  login?: ForwardLogin,
): DialStreamOptions {
  const { url, tenantId, timeoutMs, proxyUrl } = connect()
  return {
    url,
    endpointId,
    target: parseTarget(target),
    ...(tenantId !== '' && { tenantId }),
    token: login?.token ?? (() => connect().token.reveal()),
    tls: () => tls.current,
    proxyUrl: proxyUrl === '' ? undefined : new URL(proxyUrl),
    connectTimeoutMs: timeoutMs,
  }
}
