import { TENANT_FIELD } from '../../protocol/header-fields.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import type { WebSocketTransport } from '../../websocket/transport.ts'
import { SocketDialer } from '../../net/socket/socket-dialer.ts'
import { dialWebSocket } from '../../websocket/dial.ts'
import type { DialOptions } from '../../websocket/dial.ts'
import { authorizationFields } from './authorization-fields.ts'
import { connectError } from './connect-error.ts'
import type { TokenSource } from './connect-options.ts'

/**
 * Shared by all connections to Piko, since it remembers which addresses of a host are reachable.
 */
const DIALER = new SocketDialer()

/** How to connect to a port of Piko, for listeners and dials. */
export interface ConnectTarget {
  readonly token?: TokenSource | undefined
  readonly tenantId?: string | undefined
  /** Called at every attempt to connect, so that a renewed certificate takes effect. */
  readonly tls?: (() => ClientTls) | undefined
  /** An HTTP proxy to connect through. Default: the proxy that the environment names. */
  readonly proxyUrl?: URL | 'none' | undefined
  /** Limit for one attempt to connect; the token function has the same limit before it. */
  readonly connectTimeoutMs: number
}

/** The header fields of one attempt, and the handlers of the response's fields. */
export interface ConnectAttempt extends Pick<DialOptions, 'signal' | 'answered' | 'refused'> {
  readonly fields: Readonly<Record<string, string>>
}

/** One attempt to open a WebSocket at `url`. Rejects with a PikoError. */
export async function connect(
  url: URL,
  target: ConnectTarget,
  { fields, ...options }: ConnectAttempt,
): Promise<WebSocketTransport> {
  const { token, tenantId, tls, proxyUrl, connectTimeoutMs: timeoutMs } = target
  try {
    const authorization = await authorizationFields(token, {
      timeoutMs,
      signal: options.signal,
    })
    const tenant = tenantId !== undefined && { [TENANT_FIELD]: tenantId }
    const headers = { ...authorization, ...tenant, ...fields }
    return await dialWebSocket({
      url,
      headers,
      timeoutMs,
      tls: tls?.(),
      proxyUrl,
      dialer: DIALER,
      ...options,
    })
  } catch (error) {
    throw connectError(error, url)
  }
}
