import { hash, randomBytes } from 'node:crypto'
import { type RawHeaders, headerValue } from '#core/http/headers.ts'
import type { Logger } from '#io/log/logger.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Family } from '#io/metrics/family.ts'
import {
  browserPage,
  type BrowserPage,
  isNavigation,
  isPageNavigation,
} from '#io/net/http/browser-page.ts'
import { localReply, type LocalReply, requestError } from '#io/net/http/local-reply.ts'
import type { LoginConfig } from '../../ingress/access/login-settings.ts'
import { Cookie } from '../../ingress/access/cookies.ts'
import type { LoggedOutSessions } from './logged-out-sessions.ts'
import { isCrossOrigin } from '#io/net/http/cross-origin.ts'
import { type ProviderFailure, createPublicFailure } from '#io/auth/keys/provider-failure.ts'
import { type OidcCallback, type LoginChallenge, OidcProvider } from './provider.ts'
import { LoginCipher } from './login-cipher.ts'
import {
  isWorkerScriptRequest,
  placeholderWorkerReply,
} from '../../ingress/access/service-workers.ts'
import { Sessions, type Session } from './sessions.ts'
import type { ClaimRequirements } from './user.ts'

export const LOGIN_PATH = '/_piko/login'
export const CALLBACK_PATH = '/_piko/callback'
export const TICKET_PATH = '/_piko/signed-in'
export const LOGOUT_PATH = '/_piko/logout'

/** The site that a browser logs in to: an endpoint or the dashboard. */
export interface Site {
  /**
   * The site's base URL, without a trailing slash. Always derived from the configuration, never
   * from the request alone.
   */
  readonly url: string
  /** The endpoint's route key, or '' for the admin port. */
  readonly key: string
  /**
   * The path prefix at the end of `url`, for a host with path-based routing. Each prefix has
   * separate cookies.
   */
  readonly prefix?: string | undefined
}

/** The options shared by the proxy and admin logins. */
export interface SharedLoginOptions {
  /** The current cluster secret, followed by any others that are still accepted. */
  readonly secrets: readonly string[]
  readonly isRevoked: (session: Session, site: Site) => boolean
  readonly logouts: LoggedOutSessions
  readonly logger: Logger
  /** The login counter, labelled by port and outcome. */
  readonly loginCounters: Family<Counter>
}

export interface LoginFlowOptions extends SharedLoginOptions {
  readonly port: 'proxy' | 'admin'
  readonly config: LoginConfig
  /** The base URL to which CALLBACK_PATH is appended. */
  readonly callbackUrl: string
  /** The allowed clock skew for tokens (the port's `auth.leeway`). */
  readonly leewayMs: number
  readonly getRequirements: (site: Site) => ClaimRequirements
}

/**
 * The page to return to after login, and a hash that identifies the browser that started the login.
 */
interface ReturnState {
  readonly path: string
  /** The hash of the browser's nonce cookie. */
  readonly browser: string
  readonly untilMs: number
}

type LoginAttempt = ReturnState & LoginChallenge & { readonly site: Site }
type LoginTicket = ReturnState & { readonly session: Omit<Session, 'renewedAtMs'> }

const ATTEMPT_TTL_MS = 15 * 60_000
const TICKET_TTL_MS = 60_000

/**
 * The maximum length of the return path. The path is carried in the OAuth `state` parameter, and
 * providers limit the length of that parameter.
 */
const RETURN_PATH_LENGTH_MAX = 1_200
/** The size limit for a cookie's name, value and attributes (RFC 6265 §6.1). */
const COOKIE_BYTES_MAX = 4_096

/**
 * A stateless OIDC authorization code flow. Each step may be handled by a different node.
 *
 *     site                       provider         callback host             site
 *     startLogin ─── state ────▶ form ── code ──▶ callback ─── ticket ────▶ handOff ─▶ the page
 *     sets the nonce cookie                       redeems the code          needs the nonce cookie,
 *                                                                           sets the session cookie
 *
 * The callback host sets no cookies. Instead, it passes the session to the site in an encrypted
 * ticket. The ticket is valid only with the nonce cookie of the browser that started the login. An
 * attacker therefore can neither use a stolen code nor log a victim in to the attacker's account.
 */
export class LoginFlow {
  readonly sessions: Sessions
  private readonly options: LoginFlowOptions
  private readonly provider: OidcProvider
  private readonly stateCipher: LoginCipher<LoginAttempt>
  private readonly ticketCipher: LoginCipher<LoginTicket>
  /** The nonce cookie, shared by all login attempts and tabs of a browser. */
  private readonly nonceCookie: Cookie

  constructor(options: LoginFlowOptions) {
    const { port, config, callbackUrl, secrets, leewayMs, logger } = options
    this.options = options
    this.sessions = new Sessions(port, config, secrets, options.logouts)
    const redirectUri = callbackUrl + CALLBACK_PATH
    this.provider = new OidcProvider({
      config,
      redirectUri,
      settingsPath: `${port}: login`,
      leewayMs,
      logger,
    })
    this.stateCipher = new LoginCipher(secrets, ['state', port, config.issuer, config.clientId])
    this.ticketCipher = new LoginCipher(secrets, ['hand-off', port, config.issuer, config.clientId])
    this.nonceCookie = new Cookie(`${port}-nonce`)
  }

  /**
   * Responds to a request that has no session. Depending on the request type, the response is a
   * redirect to the login, a sign-in page, or a 401 with the login URL.
   */
  challenge(
    site: Site,
    { method, target, headers }: { method: string; target: string; headers: Readonly<RawHeaders> },
  ): LocalReply | Promise<LocalReply> {
    if (isPageNavigation(method, headers)) return this.startLogin(site, target, headers)
    if (isWorkerScriptRequest(method, headers)) return placeholderWorkerReply(site.prefix ?? '')
    const loginUrl = site.url + LOGIN_PATH
    const referrer = headerValue(headers, 'referer') ?? ''
    const formPath = referrer.startsWith(`${site.url}/`) ? referrer.slice(site.url.length) : '/'
    const returnTo = sanitizeReturnPath(method === 'GET' ? target : formPath)
    const href = `${loginUrl}?return=${encodeURIComponent(returnTo)}`
    if (isNavigation(headers)) {
      const page = browserPage({ ...FORM_NOT_SENT_PAGE, link: { href, text: 'Sign in' } })
      return {
        ...page,
        error: LOGIN_REQUIRED.error,
        headers: { ...page.headers, 'WWW-Authenticate': 'Bearer' },
      }
    }
    // Add a Refresh header in case a service worker displays this response as a page. Browsers
    // ignore the header otherwise.
    const refreshHeader = method === 'GET' && { Refresh: `0; url=${href}` }
    const json = { error: LOGIN_REQUIRED.error, login_url: loginUrl }
    return { ...LOGIN_REQUIRED, json, headers: { 'Cache-Control': 'no-store', ...refreshHeader } }
  }

  /** Starts a login: redirects the browser to the provider, to return to `target` afterwards. */
  async startLogin(site: Site, target: string, headers: Readonly<RawHeaders>): Promise<LocalReply> {
    const existingNonce = this.nonceCookie.read(headers) ?? ''
    const nonce = /^[\w-]{43}$/.test(existingNonce) ? existingNonce : randomToken()
    // After a logout or a revocation, force reauthentication so that the provider does not silently
    // sign the same user in again.
    const previousSession = this.sessions.find(headers, getSiteId(site), Date.now(), site.prefix)
    const forceLogin =
      previousSession === undefined
        ? this.sessions.signedOutCookie.forPathPrefix(site.prefix).read(headers) !== undefined
        : this.options.isRevoked(previousSession, site)
    const returnState = { site, path: sanitizeReturnPath(target), browser: hashNonce(nonce) }
    return this.redirectToProvider(returnState, forceLogin, [
      this.nonceCookie.set(nonce, ATTEMPT_TTL_MS + TICKET_TTL_MS),
    ])
  }

  async handleCallback(callback: OidcCallback): Promise<LocalReply> {
    const attempt = this.stateCipher.decrypt(callback.query.get('state') ?? '', '')
    if (attempt === undefined) return browserPage(NO_ATTEMPT_PAGE)
    const { site, path, browser, freshSinceMs } = attempt
    if (Date.now() > attempt.untilMs) return this.expiredPage(site.url + path)
    const requirements = this.options.getRequirements(site)
    const identity = await this.provider.redeemCode(callback, attempt, requirements.needsUserinfo)
    if ('failure' in identity) return this.failurePage(identity, site.url + path)
    const nowMs = Date.now()
    const session = { ...requirements.toUser(identity), issuedAtMs: nowMs }
    // Check for a revocation now that the user is known. If the provider reused an authentication
    // from before the revocation, force the user to reauthenticate.
    const authenticatedAtMs = Math.max(identity.authenticatedAtMs ?? nowMs, freshSinceMs ?? 0)
    const wasRevoked = (issuedAtMs: number): boolean =>
      this.options.isRevoked({ ...session, issuedAtMs, renewedAtMs: nowMs }, site)
    // A cutoff in the future would reject the new session too, and cause a redirect loop.
    if (wasRevoked(nowMs)) return browserPage(REVOKED_PAGE)
    if (wasRevoked(authenticatedAtMs)) return this.redirectToProvider({ site, path, browser }, true)
    if (this.sessions.buildSetCookie(session, '', nowMs, site.prefix).length > COOKIE_BYTES_MAX) {
      const reason = 'the claims required by the access rules do not fit in a cookie'
      return this.failurePage(createPublicFailure('refused', reason), site.url + path)
    }
    const ticketPayload = { session, path, browser, untilMs: nowMs + TICKET_TTL_MS }
    const ticket = this.ticketCipher.encrypt(ticketPayload, getSiteId(site))
    return redirect(`${site.url}${TICKET_PATH}?ticket=${ticket}`)
  }

  handOff(site: Site, query: URLSearchParams, headers: Readonly<RawHeaders>): LocalReply {
    const { sessions, options } = this
    const ticketPayload = this.ticketCipher.decrypt(query.get('ticket') ?? '', getSiteId(site))
    if (ticketPayload === undefined) return browserPage(NO_ATTEMPT_PAGE)
    const returnTo = site.url + ticketPayload.path
    const nowMs = Date.now()
    if (nowMs > ticketPayload.untilMs) return this.expiredPage(returnTo)
    const nonce = this.nonceCookie.read(headers)
    if (nonce === undefined) return browserPage({ ...NO_COOKIE_PAGE, link: retryLink(returnTo) })
    // The nonce differs if two tabs started a login at once and the other tab overwrote the nonce
    // cookie. Redirect to the page, which restarts the login if necessary.
    if (hashNonce(nonce) !== ticketPayload.browser) return redirect(returnTo)
    this.countLogin('done')
    options.logger.info('logged in', { subject: ticketPayload.session.subject, url: site.url })
    const cookie = sessions.buildSetCookie(
      ticketPayload.session,
      getSiteId(site),
      nowMs,
      site.prefix,
    )
    return redirect(returnTo, [cookie, sessions.signedOutCookie.forPathPrefix(site.prefix).clear()])
  }

  /**
   * Logs out and shows a confirmation page. Redirecting to the site would just start another login.
   */
  logout(site: Site, headers: Readonly<RawHeaders>): LocalReply {
    if (isCrossOrigin(headers, new URL(site.url).origin)) {
      const link = { href: site.url + LOGOUT_PATH, text: 'Sign out' }
      return browserPage({ status: 403, title: 'Sign out?', text: CROSS_SITE_LOGOUT_MESSAGE, link })
    }
    const link = { href: `${site.url}/`, text: 'Sign in again' }
    const page = browserPage({ status: 200, title: 'Signed out', text: SIGNED_OUT_MESSAGE, link })
    const session = this.sessions.find(headers, getSiteId(site), Date.now(), site.prefix)
    if (session !== undefined) this.options.logouts.add(session)
    const signedOutCookie = this.sessions.signedOutCookie.forPathPrefix(site.prefix)
    const cookies = [
      this.sessions.cookie.forPathPrefix(site.prefix).clear(),
      this.nonceCookie.clear(),
    ]
    return withCookies(page, [...cookies, signedOutCookie.set('1', this.options.config.lifetimeMs)])
  }

  private async redirectToProvider(
    returnState: Pick<LoginAttempt, 'site' | 'path' | 'browser'>,
    forceLogin: boolean,
    cookies: readonly string[] = [],
  ): Promise<LocalReply> {
    const nowMs = Date.now()
    const challenge = { verifier: randomToken(), freshSinceMs: forceLogin ? nowMs : undefined }
    const state = this.stateCipher.encrypt(
      { ...returnState, ...challenge, untilMs: nowMs + ATTEMPT_TTL_MS },
      '',
    )
    const url = await this.provider.buildAuthorizationUrl(state, challenge)
    if (!(url instanceof URL)) return this.failurePage(url, returnState.site.url + returnState.path)
    return { ...redirect(url.href, cookies), error: LOGIN_REQUIRED.error, outcome: 'denied' }
  }

  private countLogin(outcome: 'done' | 'expired' | ProviderFailure['failure']): void {
    this.options.loginCounters.withLabels(this.options.port, outcome).inc()
  }

  private expiredPage(returnTo: string): LocalReply {
    this.countLogin('expired')
    const text = 'The sign-in took too long.'
    return browserPage({ status: 400, title: 'Sign-in expired', text, link: retryLink(returnTo) })
  }

  private failurePage({ failure, reason, note }: ProviderFailure, returnTo: string): LocalReply {
    this.countLogin(failure)
    return {
      ...browserPage({
        ...FAILURE_PAGES[failure],
        ...(note !== undefined && { note }),
        link: retryLink(returnTo),
      }),
      detail: reason,
    }
  }
}

const LOGIN_REQUIRED = requestError(401, 'login required')

const REVOKED_PAGE: BrowserPage = {
  status: 403,
  title: 'Access denied',
  text: 'An administrator has revoked access for this account.',
}

const FORM_NOT_SENT_PAGE: BrowserPage = {
  status: 401,
  title: 'Sign-in required',
  text: 'You are not signed in, so the form was not submitted. Sign in, then submit it again.',
}

const SIGNED_OUT_MESSAGE =
  'You are signed out of this site. Other sites and your sign-in provider are not affected.'
const CROSS_SITE_LOGOUT_MESSAGE =
  'Another site sent you to this sign-out page. You have not been signed out yet.'

const NO_ATTEMPT_PAGE: BrowserPage = {
  status: 400,
  title: 'Invalid sign-in',
  text: 'This sign-in link is invalid or has expired. Open the site again to start over.',
}

const NO_COOKIE_PAGE: BrowserPage = {
  status: 400,
  title: 'Sign-in requires cookies',
  text: 'This browser did not start the sign-in, or it blocks cookies from this site.',
}

const FAILURE_PAGES = {
  unavailable: {
    status: 503,
    title: 'Sign-in not available',
    text: 'The sign-in provider is not responding correctly. Try again later.',
  },
  denied: {
    status: 403,
    title: 'Sign-in denied',
    text: 'The sign-in provider denied the request.',
  },
  refused: { status: 502, title: 'Sign-in failed', text: 'The sign-in could not be completed.' },
  stale: {
    status: 403,
    title: 'Sign in again',
    text:
      'The provider did not ask you to reauthenticate. Try again, or sign out at the ' +
      'provider first.',
  },
} as const satisfies Record<ProviderFailure['failure'], BrowserPage>

/** Returns the site's ID, which binds an encrypted cookie or ticket to that site. */
export function getSiteId({ url, key }: Site): string {
  return `${url} ${key}`
}

/**
 * Sanitizes the path to return to after login. It is always appended to the site's URL, so `//x`
 * and `/\x` cannot become open redirects.
 */
export function sanitizeReturnPath(target: string): string {
  const escapedTarget = target.replace(/[^\x21-\x7e]/g, (char) =>
    char > '\xff' ? '' : `%${char.charCodeAt(0).toString(16).padStart(2, '0')}`,
  )
  const candidates = [escapedTarget, escapedTarget.replace(/\?.*/, '')]
  return (
    candidates.find((path) => path.startsWith('/') && path.length <= RETURN_PATH_LENGTH_MAX) ?? '/'
  )
}

function withCookies(reply: LocalReply, cookies: readonly string[]): LocalReply {
  return { ...reply, headers: { ...reply.headers, 'Set-Cookie': cookies } }
}

function redirect(location: string, cookies: readonly string[] = []): LocalReply {
  const headers = { Location: location, 'Cache-Control': 'no-store' }
  return withCookies(localReply(302, { ...headers, 'Referrer-Policy': 'no-referrer' }), cookies)
}

function retryLink(href: string): BrowserPage['link'] {
  return { href, text: 'Try again' }
}

function randomToken(): string {
  return randomBytes(32).toString('base64url')
}

function hashNonce(nonce: string): string {
  return hash('sha256', nonce, 'base64url')
}
