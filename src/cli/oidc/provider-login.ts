import { createServer } from 'node:http'
import * as openId from 'openid-client'
import { toProviderFailure } from '#io/auth/keys/provider-failure.ts'
import { listen } from '#io/net/socket/listen.ts'
import { formatDuration } from '#std/duration.ts'
import type { CommandContext } from '#io/command/command.ts'
import type { Login, ProviderSettings } from '../contexts/context-file.ts'
import { getBrowserCommands, openBrowser } from './open-browser.ts'
import {
  discoverProvider,
  getAudienceParameters,
  isOAuthError,
  requireSecureUrl,
} from './provider-client.ts'
import { selectToken } from './select-token.ts'

const LOGIN_TIMEOUT_MS = 600_000
const CALLBACK_HEADERS = {
  'content-type': 'text/plain; charset=utf-8',
  'cache-control': 'no-store',
}

export interface ProviderLoginOptions {
  readonly nodeUrl: string
  readonly provider: ProviderSettings
  readonly scopes: readonly string[]
  readonly flags: { readonly device: boolean; readonly callbackPort: number }
  readonly context: CommandContext
}

/** Logs the user in at the node's OpenID provider. Only `piko login` may call this. */
export async function logInAtProvider(
  options: ProviderLoginOptions,
): Promise<Pick<Login, 'token' | 'oidc'>> {
  const { provider, context } = options
  const response = await authorize(options).catch((error: unknown) => {
    // The cause is omitted, because it may contain a token.
    throw new Error(`failed to log in at ${provider.issuer}: ${toProviderFailure(error).reason}`)
  })
  const selected = selectToken(response, provider.audience)
  if (selected instanceof Error) throw selected
  context.warn(`Using the provider's ${selected.description}.\n`)
  const { refresh_token: refreshToken = '' } = response
  if (refreshToken === '') {
    context.warn(
      'piko: warning: the provider issued no refresh token, so this login ends when its token ' +
        'expires; ask the operator to enable the offline_access scope\n',
    )
  }
  return { token: selected.token, oidc: { ...provider, ...selected.times, refreshToken } }
}

async function authorize(options: ProviderLoginOptions): Promise<openId.TokenEndpointResponse> {
  const { nodeUrl, provider, flags, context } = options
  // Over plain HTTP, anyone on the path could choose the provider and the audience.
  requireSecureUrl(nodeUrl)
  context.warn(`Requesting a token for "${provider.audience}" from ${provider.issuer}.\n`)
  const client = await discoverProvider(provider)
  const hasBrowser = getBrowserCommands(context.env).length > 0
  if (flags.device) return runDeviceFlow(client, options)
  const hasFallback = hasDeviceFlow(client)
  if (hasBrowser || !hasFallback) {
    const response = await runBrowserFlow(client, options, hasFallback)
    if (response !== undefined) return response
  }
  return runDeviceFlow(client, options).catch(async (error: unknown) => {
    // A provider can offer the device flow, but not to this client, as Google does to desktop apps.
    if (!isOAuthError(error, 'invalid_client', 'unauthorized_client')) throw error
    context.warn('The provider does not allow the device flow for this client.\n')
    const response = await runBrowserFlow(client, options, false)
    if (response === undefined) throw error
    return response
  })
}

/**
 * Runs the authorization code flow with PKCE. Returns undefined if the browser fails to start and
 * `hasFallback` is set.
 */
async function runBrowserFlow(
  client: openId.Configuration,
  options: ProviderLoginOptions,
  hasFallback: boolean,
): Promise<openId.TokenEndpointResponse | undefined> {
  const { provider, scopes, flags, context } = options
  const checks = {
    pkceCodeVerifier: openId.randomPKCECodeVerifier(),
    expectedState: openId.randomState(),
    expectedNonce: openId.randomNonce(),
  }
  const redirect = await listenForRedirect(flags.callbackPort, checks.expectedState)
  try {
    const { href } = openId.buildAuthorizationUrl(client, {
      ...getRequestParameters(options),
      redirect_uri: redirect.uri,
      state: checks.expectedState,
      nonce: checks.expectedNonce,
      ...(await buildPkceChallenge(checks.pkceCodeVerifier)),
      ...(needsConsentPrompt(client, scopes) && { prompt: 'consent' }),
    })
    context.warn(`Log in with a browser on this machine:\n  ${requireSecureUrl(href)}\n`)
    const callbackUrl = await Promise.race([
      redirect.received,
      openBrowser(href, context.env).then(async (isOpened) =>
        isOpened || !hasFallback ? redirect.received : undefined,
      ),
    ])
    if (callbackUrl === undefined) {
      context.warn('The browser did not start, so ignore that URL.\n')
      return undefined
    }
    const parameters = getAudienceParameters(provider)
    return await openId.authorizationCodeGrant(client, callbackUrl, checks, parameters)
  } finally {
    redirect.close()
  }
}

/**
 * Without consent, a provider may ignore offline_access (OIDC Core §11). Entra ID, recognized by
 * its metadata, needs no prompt, and would ask for an administrator if users may not consent.
 */
function needsConsentPrompt(client: openId.Configuration, scopes: readonly string[]): boolean {
  return scopes.includes('offline_access') && !('cloud_instance_name' in client.serverMetadata())
}

async function buildPkceChallenge(verifier: string): Promise<Record<string, string>> {
  const challenge = await openId.calculatePKCECodeChallenge(verifier)
  return { code_challenge: challenge, code_challenge_method: 'S256' }
}

interface LoopbackRedirect {
  readonly uri: string
  /** Resolves with the URL that the provider redirected the browser to. */
  readonly received: Promise<URL>
  close(): void
}

/**
 * Listens for the provider's redirect (RFC 8252 §7.3). Requests without this login's `state` get
 * 404, so that another site can neither complete nor cancel the login.
 */
async function listenForRedirect(port: number, state: string): Promise<LoopbackRedirect> {
  const server = createServer()
  const address = await listen(server, { host: '127.0.0.1', port }, 'login callback')
  const uri = `http://127.0.0.1:${address.port}/callback`
  let timer: NodeJS.Timeout | undefined
  const received = new Promise<URL>((resolve, reject) => {
    const timeoutMessage = `the login was not completed within ${formatDuration(LOGIN_TIMEOUT_MS)}`
    timer = setTimeout(() => reject(new Error(timeoutMessage)), LOGIN_TIMEOUT_MS)
    server.on('request', (request, response) => {
      const url = new URL(uri)
      url.search = /^\/callback(\?.*)/.exec(request.url ?? '')?.[1] ?? ''
      if (url.searchParams.get('state') === state) {
        response.once('close', () => resolve(url))
        response
          .writeHead(200, CALLBACK_HEADERS)
          .end('Close this tab. Your terminal shows the result.\n')
      } else
        response.writeHead(404, CALLBACK_HEADERS).end('This is not the login that Piko started.\n')
    })
  })
  const close = (): void => {
    clearTimeout(timer)
    server.close().closeAllConnections()
  }
  return { uri, received, close }
}

/** Runs the device authorization flow (RFC 8628). Polling ends when the code expires. */
async function runDeviceFlow(
  client: openId.Configuration,
  options: ProviderLoginOptions,
): Promise<openId.TokenEndpointResponse> {
  const { provider, context } = options
  if (!hasDeviceFlow(client))
    throw new Error('the provider does not support the device flow; omit --device')
  const { device, proof } = await requestDeviceCode(client, getRequestParameters(options))
  const url = requireSecureUrl(device.verification_uri_complete ?? device.verification_uri)
  context.warn(`Log in on any device, with the code ${device.user_code}:\n  ${url}\n`)
  return openId.pollDeviceAuthorizationGrant(client, device, {
    ...getAudienceParameters(provider),
    ...proof,
  })
}

/** RFC 8628 has no PKCE, so it is added only if the provider insists, as Keycloak can. */
async function requestDeviceCode(
  client: openId.Configuration,
  parameters: Record<string, string>,
): Promise<{ device: openId.DeviceAuthorizationResponse; proof?: Record<string, string> }> {
  try {
    return { device: await openId.initiateDeviceAuthorization(client, parameters) }
  } catch (error) {
    if (!isOAuthError(error, 'invalid_request')) throw error
  }
  const verifier = openId.randomPKCECodeVerifier()
  const challenge = await buildPkceChallenge(verifier)
  const device = await openId.initiateDeviceAuthorization(client, { ...parameters, ...challenge })
  return { device, proof: { code_verifier: verifier } }
}

function hasDeviceFlow(client: openId.Configuration): boolean {
  return client.serverMetadata().device_authorization_endpoint !== undefined
}

function getRequestParameters({ provider, scopes }: ProviderLoginOptions): Record<string, string> {
  return {
    scope: [...new Set(['openid', ...scopes])].join(' '),
    ...getAudienceParameters(provider),
  }
}
