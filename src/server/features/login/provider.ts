import { hash } from 'node:crypto'
import type * as OpenId from 'openid-client'
import {
  isMultiTenantIssuer,
  type IssuerMetadata,
  readMetadata,
} from '#io/auth/keys/issuer-metadata.ts'
import { readDocument } from '#io/auth/keys/jwks-document.ts'
import type { Claims } from '#io/jwt/claims.ts'
import type { Logger } from '#io/log/logger.ts'
import { createProviderFetch, RESPONSE_BYTES_MAX } from '#io/auth/keys/provider-fetch.ts'
import { ClientTlsFiles } from '#io/net/tls/client-tls-files.ts'
import { clientNetwork } from '#std/client-network.ts'
import { FairSemaphore } from '#std/fair-semaphore.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import { isObject } from '#std/shape.ts'
import type { LoginConfig } from '../../ingress/access/login-settings.ts'
import {
  toProviderFailure,
  type ProviderFailure,
  createPublicFailure,
} from '#io/auth/keys/provider-failure.ts'

/** A user's claims, from the ID token and the userinfo endpoint. */
export interface ProvidedClaims {
  readonly idToken: Claims & { readonly sub: string }
  /** The claims from the userinfo endpoint. Empty if that request was not needed. */
  readonly userinfo: Claims
}

/** The result of redeeming an authorization code. */
export interface LoginResult extends ProvidedClaims {
  /**
   * When the provider last authenticated the user, by this node's clock. 0 if the provider supports
   * `auth_time` but did not send it; undefined if the provider does not support `auth_time`.
   */
  readonly authenticatedAtMs: number | undefined
}

/** The values that bind an authorization request to its callback. */
export interface LoginChallenge {
  readonly verifier: string
  /**
   * Set to force reauthentication: the provider must have authenticated the user after this time.
   */
  readonly freshSinceMs?: number | undefined
}

export interface ProviderOptions {
  readonly config: LoginConfig
  readonly redirectUri: string
  /** The settings path to use in error messages, such as `proxy: login`. */
  readonly settingsPath: string
  /** The allowed clock skew for tokens (the port's `auth.leeway`). */
  readonly leewayMs: number
  readonly logger: Logger
}

/** The callback request with which a browser returns from the provider. */
export interface OidcCallback {
  readonly query: URLSearchParams
  readonly clientAddress: string
}

const TIMEOUT_S = 5
/** The maximum number of concurrent code exchanges per process. */
const CODE_EXCHANGES_MAX = 100
/**
 * How long discovery results are cached. Kept short, so that users are not redirected to a provider
 * that is down.
 */
const DISCOVERY_TTL_MS = 1_000
/**
 * The minimum clock leeway. An ID token comes straight from the provider, so strict time checks add
 * little security.
 */
const LEEWAY_MIN_MS = 30_000
/** `iat` and `auth_time` have a resolution of one second. */
const ROUNDING_MS = 1_000
const WARNING_INTERVAL_MS = 10_000

interface OidcClient {
  readonly library: typeof OpenId
  readonly configuration: OpenId.Configuration
  readonly metadata: IssuerMetadata
}

/**
 * An OIDC client for the authorization code flow with PKCE. It contacts the provider only on first
 * use.
 */
export class OidcProvider {
  private readonly config: LoginConfig
  private readonly redirectUri: string
  private readonly leewayMs: number
  private readonly logger: Logger
  private readonly tls: ClientTlsFiles
  private readonly warningFilter = new RepeatFilter(WARNING_INTERVAL_MS)
  private discovery: Promise<OidcClient> | undefined
  private discoveryExpiresAtMs = 0
  private readonly codeExchanges = new FairSemaphore(CODE_EXCHANGES_MAX)

  /** Throws a TlsError if the TLS files cannot be loaded. */
  constructor({ config, redirectUri, settingsPath, leewayMs, logger }: ProviderOptions) {
    this.config = config
    this.redirectUri = redirectUri
    this.leewayMs = Math.max(leewayMs, LEEWAY_MIN_MS)
    this.logger = logger
    this.tls = new ClientTlsFiles(config.tls, `${settingsPath}: tls`, logger)
  }

  /** Builds the provider URL at which a browser logs in. */
  async buildAuthorizationUrl(
    state: string,
    { verifier, freshSinceMs }: LoginChallenge,
  ): Promise<URL | ProviderFailure> {
    try {
      const { library, configuration } = await this.getClient()
      return library.buildAuthorizationUrl(configuration, {
        redirect_uri: this.redirectUri,
        scope: [...new Set(['openid', ...this.config.scopes])].join(' '),
        state,
        nonce: deriveNonce(verifier),
        code_challenge: hash('sha256', verifier, 'base64url'),
        code_challenge_method: 'S256',
        // Both `prompt` and `max_age` force a new login, but only `max_age` requires `auth_time` in
        // the ID token as proof (OIDC Core §3.1.2.1).
        ...(freshSinceMs !== undefined && { prompt: 'login', max_age: '0' }),
      })
    } catch (error) {
      return this.logFailure(toProviderFailure(error))
    }
  }

  /**
   * Exchanges a callback's authorization code for tokens. Also fetches userinfo if `needsUserinfo`
   * returns true for the ID token.
   */
  async redeemCode(
    { query, clientAddress }: OidcCallback,
    { verifier, freshSinceMs }: LoginChallenge,
    needsUserinfo: (claims: Claims) => boolean,
  ): Promise<LoginResult | ProviderFailure> {
    const network = clientNetwork(clientAddress)
    if (!this.codeExchanges.tryAcquire(network)) {
      return this.logFailure({ failure: 'unavailable', reason: 'too many concurrent logins' })
    }
    try {
      const client = await this.getClient()
      const { library, configuration, metadata } = client
      const url = new URL(`${this.redirectUri}?${query.toString()}`)
      const tokens = await library.authorizationCodeGrant(configuration, url, {
        pkceCodeVerifier: verifier,
        expectedNonce: deriveNonce(verifier),
        expectedState: query.get('state') ?? '',
      })
      // The library requires an ID token when a nonce is expected.
      const idToken = tokens.claims() as OpenId.IDToken
      const authenticatedAtMs = getAuthenticationTime(idToken, metadata)
      if (freshSinceMs !== undefined) {
        if (authenticatedAtMs === undefined) this.warn('login not checked', NO_AUTH_TIME_MESSAGE)
        else if (authenticatedAtMs + ROUNDING_MS < freshSinceMs)
          return this.logFailure(staleLoginFailure(authenticatedAtMs, freshSinceMs))
      }
      const userinfo = needsUserinfo(idToken)
        ? await this.fetchUserinfo(client, tokens.access_token, idToken.sub)
        : {}
      this.warnAboutDistributedClaims({ ...userinfo, ...idToken })
      return { idToken, userinfo, authenticatedAtMs }
    } catch (error) {
      return this.logFailure(toProviderFailure(error))
    } finally {
      this.codeExchanges.release(network)
    }
  }

  /**
   * Fetches the userinfo claims. Returns no claims if there is no userinfo endpoint or the endpoint
   * rejects the access token. AD FS, for example, rejects tokens issued for another API. Only the
   * ID token's claims are then used, which can only reduce access.
   */
  private async fetchUserinfo(
    { library, configuration, metadata }: OidcClient,
    token: string,
    subject: string,
  ): Promise<Claims> {
    if (metadata['userinfo_endpoint'] === undefined) return {}
    try {
      return await library.fetchUserInfo(configuration, token, subject)
    } catch (error) {
      const { cause } = error as Error
      if (!(cause instanceof Response) || ![400, 401, 403].includes(cause.status)) throw error
      this.warn(
        'login lacks claims',
        `the userinfo endpoint rejected the access token with status ${cause.status}`,
      )
      return {}
    }
  }

  /**
   * Warns about distributed claims (OIDC Core §5.6.2), which are not fetched. Entra sends `groups`
   * this way for users in more than 200 groups.
   */
  private warnAboutDistributedClaims({ _claim_names: claimNames, sub }: Claims): void {
    if (!isObject(claimNames)) return
    const claimList = Object.keys(claimNames).join(', ').slice(0, 100)
    const reason =
      `the provider sent ${claimList} as distributed claims, which Piko does not fetch; this ` +
      'happens when a user has too many groups'
    this.warn('login lacks claims', reason, { subject: String(sub) })
  }

  private async getClient(): Promise<OidcClient> {
    if (this.discovery === undefined || performance.now() > this.discoveryExpiresAtMs) {
      this.discoveryExpiresAtMs = Number.POSITIVE_INFINITY
      this.discovery = this.discover().finally(() => {
        this.discoveryExpiresAtMs = performance.now() + DISCOVERY_TTL_MS
      })
    }
    return this.discovery
  }

  private async discover(): Promise<OidcClient> {
    const library = await import('openid-client')
    const { issuer, clientId } = this.config
    const fetchOptions = { tls: this.tls.current, bytesMax: RESPONSE_BYTES_MAX }
    const fetchDocument = async (url: URL): Promise<string> =>
      readDocument(url, TIMEOUT_S * 1_000, fetchOptions)
    const metadata = await readMetadata(issuer, fetchDocument, true)
    const tolerance = { [library.clockTolerance]: this.leewayMs / 1_000 }
    const configuration = await createClientConfiguration(library, issuer, metadata, [
      clientId,
      tolerance,
      this.authenticate,
    ])
    configuration[library.customFetch] = createProviderFetch(TIMEOUT_S * 1_000, this.tls)
    configuration.timeout = TIMEOUT_S
    // oxlint-disable-next-line typescript/no-deprecated -- HTTP is allowed only for localhost
    if (new URL(issuer).protocol === 'http:') library.allowInsecureRequests(configuration)
    return { library, configuration, metadata }
  }

  /**
   * Adds client authentication to a token request. HTTP Basic is the default (RFC 8414 §2). The
   * `openid-client` implementation is not used because it also escapes `-`, `_` and `.`, which
   * breaks providers that do not decode the credentials.
   */
  private readonly authenticate: OpenId.ClientAuth = (server, _client, body, headers) => {
    const { clientId, clientSecret } = this.config
    const authMethods = server.token_endpoint_auth_methods_supported
    if (clientSecret.isSet && authMethods?.includes('client_secret_basic') !== false) {
      const basicCredentials = [clientId, clientSecret.reveal()].map(encodeURIComponent).join(':')
      return headers.set('authorization', `Basic ${btoa(basicCredentials)}`)
    }
    body.set('client_id', clientId)
    if (clientSecret.isSet) body.set('client_secret', clientSecret.reveal())
  }

  private logFailure(result: ProviderFailure): ProviderFailure {
    const { failure, reason } = result
    if (this.warningFilter.isNew(failure, performance.now())) {
      this.logger.warn('login failed', { issuer: this.config.issuer, failure, reason })
    }
    return result
  }

  private warn(
    message: string,
    reason: string,
    logFields: Readonly<Record<string, string>> = {},
  ): void {
    if (!this.warningFilter.isNew(reason, performance.now())) return
    this.logger.warn(message, { issuer: this.config.issuer, reason, ...logFields })
  }
}

/**
 * Builds the `openid-client` configuration. For a multi-tenant issuer this has to go through
 * `discovery`, because the library only fills in the issuer's tenant placeholder if it fetched the
 * metadata itself.
 */
export async function createClientConfiguration(
  library: typeof OpenId,
  issuer: string,
  metadata: IssuerMetadata,
  client: readonly [id: string, Partial<OpenId.ClientMetadata>, OpenId.ClientAuth],
): Promise<OpenId.Configuration> {
  if (!isMultiTenantIssuer(metadata.issuer)) {
    return new library.Configuration(metadata as OpenId.ServerMetadata, ...client)
  }
  const discoveryOptions = {
    [library.customFetch]: async (): Promise<Response> => Response.json(metadata),
  }
  return library.discovery(new URL(issuer), ...client, discoveryOptions)
}

const NO_AUTH_TIME_MESSAGE =
  'the provider does not send auth_time, so it may not have reauthenticated the user'

/**
 * Returns when the user authenticated, by the local clock. The login's age is computed from two
 * provider timestamps, so clock skew does not matter.
 *
 * If `auth_time` is missing although the provider advertises it, someone must have removed
 * `max_age` from the URL. The result is then 0, which fails the reauthentication check. For a
 * provider without `auth_time` support, the result is undefined and the check is skipped. Otherwise
 * that provider's users could never log in again after a logout.
 */
function getAuthenticationTime(
  { iat, auth_time: authTime }: OpenId.IDToken,
  { claims_supported: supportedClaims }: IssuerMetadata,
): number | undefined {
  if (authTime !== undefined) return Date.now() - Math.max(0, iat - authTime) * 1_000
  return Array.isArray(supportedClaims) && supportedClaims.includes('auth_time') ? 0 : undefined
}

function staleLoginFailure(authenticatedAtMs: number, sinceMs: number): ProviderFailure {
  const actualTime = authenticatedAtMs > 0 ? new Date(authenticatedAtMs).toISOString() : 'none'
  const expectedTime = `after ${new Date(sinceMs).toISOString()}`
  return createPublicFailure(
    'stale',
    `auth_time claim of the ID token: expected ${expectedTime}, found ${actualTime}`,
  )
}

/**
 * Derives the OIDC nonce, which binds the ID token to this login even if the provider ignores PKCE.
 */
function deriveNonce(verifier: string): string {
  return hash('sha256', `nonce ${verifier}`, 'base64url')
}
