import { type ClientTlsSettings, loadClientTls } from '#io/net/tls/client-tls-files.ts'
import type { Login } from './context-file.ts'
import { getFreshToken } from './fresh-token.ts'
import { SavedLogin } from './saved-login.ts'
import { type ContextInvocation, selectLogin } from './select-login.ts'

/** A saved login for listening on endpoints and connecting to them. */
export interface EndpointLogin {
  /** The URL that listeners connect to. */
  readonly url: string
  /** The URL that `piko forward` dials. This is Piko's proxy port, not an HTTP proxy. */
  readonly proxyUrl: string
  readonly tenantId: string
  readonly tls: ClientTlsSettings
  /** Returns the token, refreshing it if needed. Rejects with a PikoError. */
  readonly token: () => Promise<string>
  /** Reads the login as it is saved now. Throws a PikoError if it has been deleted. */
  readonly read: () => Login
  /** Deletes the saved login. Call this when a node responds with "revoked token". */
  readonly discard: () => Promise<void>
}

type EndpointInvocation = ContextInvocation<{
  readonly connect: { readonly tls: ClientTlsSettings; readonly proxyUrl?: string }
}>

/** Returns the current endpoint login, unless a flag, file or variable sets a URL or token. */
export function getEndpointLogin(invocation: EndpointInvocation): EndpointLogin | undefined {
  const login = selectLogin('endpoint', invocation, invocation.config.connect.tls)
  if (login === undefined) return undefined
  const { url, proxyUrl, tenantId, tls } = login
  const saved = new SavedLogin(invocation.context.env, login)
  const { proxyUrl: httpProxy } = invocation.config.connect
  const route = {
    tls: () => loadClientTls(tls),
    ...(httpProxy && { proxyUrl: new URL(httpProxy) }),
  }
  let lastToken = login.token.reveal()
  let pendingToken: Promise<string> | undefined
  const token = async (): Promise<string> => {
    pendingToken ??= getFreshToken(saved, route).finally(() => (pendingToken = undefined))
    lastToken = await pendingToken
    return lastToken
  }
  const discard = async (): Promise<void> => saved.replace(lastToken, undefined)
  return { url, proxyUrl, tenantId, tls, token, read: () => saved.read(), discard }
}
