import { hash, randomBytes } from 'node:crypto'
import { type Fields, fieldValue } from '../../../http/fields.ts'
import type { Logger } from '../../../log/logger.ts'
import type { Counter } from '../../../metrics/counter.ts'
import type { Family } from '../../../metrics/family.ts'
import {
  browserPage,
  type BrowserPage,
  isNavigation,
  isPageNavigation,
} from '../../../net/http/browser-page.ts'
import { localReply, type LocalReply, requestError } from '../../../net/http/local-reply.ts'
import type { LoginConfig } from '../../access/login-settings.ts'
import { Cookie } from '../../access/cookies.ts'
import type { Logouts } from './logouts.ts'
import { isOfOtherOrigin } from '../../access/other-origins.ts'
import { type ProviderFailure, shown } from './provider-failure.ts'
import { type Callback, type Challenge, Provider } from './provider.ts'
import { Seal } from './seal.ts'
import { asksForWorker, standInWorker } from '../../access/service-workers.ts'
import { Sessions, type Session } from './sessions.ts'
import type { Demands } from './user.ts'

export const LOGIN_PATH = '/_piko/login'
export const CALLBACK_PATH = '/_piko/callback'
export const HAND_OFF_PATH = '/_piko/signed-in'
export const LOGOUT_PATH = '/_piko/logout'

/** The site that a browser logs in to: an endpoint or the dashboard. */
export interface Site {
  /**
   * The base URL, without a trailing slash. Comes from the configuration, never from the request
   * alone.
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
export interface SharedOptions {
  /** The current cluster secret, followed by any others that are still accepted. */
  readonly secrets: readonly string[]
  readonly isRevoked: (session: Session, site: Site) => boolean
  readonly logouts: Logouts
  readonly logger: Logger
  /** The login counter, labelled by port and outcome. */
  readonly logins: Family<Counter>
}

export interface LoginFlowOptions extends SharedOptions {
  readonly port: 'proxy' | 'admin'
  readonly config: LoginConfig
  /** The base URL to which CALLBACK_PATH is appended. */
  readonly callbackUrl: string
  /** The port's `auth.leeway`. */
  readonly leewayMs: number
  readonly demandsOf: (site: Site) => Demands
}

/** Where to send a browser after login, and which browser that must be. */
interface Return {
  readonly path: string
  /** The hash of the browser's nonce cookie. */
  readonly browser: string
  readonly untilMs: number
}

type Attempt = Return & Challenge & { readonly site: Site }
type HandOff = Return & { readonly session: Omit<Session, 'renewedAtMs'> }

const ATTEMPT_MS = 15 * 60_000
const HAND_OFF_MS = 60_000

/** The return path is carried in the OAuth `state` parameter, whose length providers limit. */
const PATH_MAX = 1_200
/** The size limit for a cookie's name, value and attributes (RFC 6265 §6.1). */
const COOKIE_BYTES_MAX = 4_096

/**
 * A stateless OIDC authorization code flow. Each step may be handled by a different node.
 *
 *     site                       provider         callback host             site
 *     begin ─── state ─────────▶ form ── code ──▶ callback ── hand-off ───▶ handOff ─▶ the page
 *     sets the nonce cookie                       redeems the code          needs the nonce cookie,
 *                                                                           sets the session cookie
 *
 * The callback host sets no cookies. An attacker who presents a stolen code gets a hand-off ticket
 * that only the browser which started the login can use. An attacker who sends a victim their own
 * ticket logs nobody in.
 */
export class LoginFlow {
  readonly sessions: Sessions
  private readonly options: LoginFlowOptions
  private readonly provider: Provider
  private readonly attempts: Seal<Attempt>
  private readonly handOffs: Seal<HandOff>
  /** The nonce cookie, shared by all login attempts and tabs of a browser. */
  private readonly nonce: Cookie

  constructor(options: LoginFlowOptions) {
    const { port, config, callbackUrl, secrets, leewayMs, logger } = options
    this.options = options
    this.sessions = new Sessions(port, config, secrets, options.logouts)
    const redirectUri = callbackUrl + CALLBACK_PATH
    this.provider = new Provider({ config, redirectUri, place: `${port}: login`, leewayMs, logger })
    this.attempts = new Seal(secrets, ['state', port, config.issuer, config.clientId])
    this.handOffs = new Seal(secrets, ['hand-off', port, config.issuer, config.clientId])
    this.nonce = new Cookie(`${port}-nonce`)
  }

  /**
   * Responds to a request without a session, directing the client to the login in whatever way it
   * can follow.
   */
  challenge(
    site: Site,
    { method, target, fields }: { method: string; target: string; fields: Readonly<Fields> },
  ): LocalReply | Promise<LocalReply> {
    if (isPageNavigation(method, fields)) return this.begin(site, target, fields)
    if (asksForWorker(method, fields)) return standInWorker(site.prefix ?? '')
    const loginUrl = site.url + LOGIN_PATH
    const referrer = fieldValue(fields, 'referer') ?? ''
    const formPath = referrer.startsWith(`${site.url}/`) ? referrer.slice(site.url.length) : '/'
    const back = returnPath(method === 'GET' ? target : formPath)
    const href = `${loginUrl}?return=${encodeURIComponent(back)}`
    if (isNavigation(fields)) {
      const page = browserPage({ ...FORM_NOT_SENT, link: { href, text: 'Sign in' } })
      return {
        ...page,
        error: LOGIN_REQUIRED.error,
        fields: { ...page.fields, 'WWW-Authenticate': 'Bearer' },
      }
    }
    // A service worker may display this response as a page. Browsers follow Refresh only in that
    // case.
    const refresh = method === 'GET' && { Refresh: `0; url=${href}` }
    const json = { error: LOGIN_REQUIRED.error, login_url: loginUrl }
    return { ...LOGIN_REQUIRED, json, fields: { 'Cache-Control': 'no-store', ...refresh } }
  }

  /** Starts a login: redirects the browser to the provider, to return to `target` afterwards. */
  async begin(site: Site, target: string, fields: Readonly<Fields>): Promise<LocalReply> {
    const sent = this.nonce.read(fields) ?? ''
    const nonce = /^[\w-]{43}$/.test(sent) ? sent : randomText()
    // After a logout or a revocation, force reauthentication so that the provider does not silently
    // sign the same user in again.
    const last = this.sessions.find(fields, placeOf(site), Date.now(), site.prefix)
    const isFresh =
      last === undefined
        ? this.sessions.signedOut.below(site.prefix).read(fields) !== undefined
        : this.options.isRevoked(last, site)
    const way = { site, path: returnPath(target), browser: hashed(nonce) }
    return this.toProvider(way, isFresh, [this.nonce.set(nonce, ATTEMPT_MS + HAND_OFF_MS)])
  }

  async callback(callback: Callback): Promise<LocalReply> {
    const attempt = this.attempts.open(callback.query.get('state') ?? '', '')
    if (attempt === undefined) return browserPage(NO_ATTEMPT)
    const { site, path, browser, freshSinceMs } = attempt
    if (Date.now() > attempt.untilMs) return this.expiredPage(site.url + path)
    const demands = this.options.demandsOf(site)
    const provided = await this.provider.redeem(callback, attempt, demands.areMissingIn)
    if ('failure' in provided) return this.failurePage(provided, site.url + path)
    const nowMs = Date.now()
    const session = { ...demands.userOf(provided), issuedAtMs: nowMs }
    // A browser without the revoked cookie started a normal login, so a revocation can only be
    // checked now that the user is known.
    const askedAtMs = Math.max(provided.authenticatedAtMs ?? nowMs, freshSinceMs ?? 0)
    const wasRevoked = (issuedAtMs: number): boolean =>
      this.options.isRevoked({ ...session, issuedAtMs, renewedAtMs: nowMs }, site)
    if (wasRevoked(askedAtMs) && !wasRevoked(nowMs))
      return this.toProvider({ site, path, browser }, true)
    if (this.sessions.write(session, '', nowMs, site.prefix).length > COOKIE_BYTES_MAX) {
      const reason = 'the claims required by the access rules do not fit in a cookie'
      return this.failurePage(shown('refused', reason), site.url + path)
    }
    const handOff = { session, path, browser, untilMs: nowMs + HAND_OFF_MS }
    const ticket = this.handOffs.close(handOff, placeOf(site))
    return redirect(`${site.url}${HAND_OFF_PATH}?ticket=${ticket}`)
  }

  handOff(site: Site, query: URLSearchParams, fields: Readonly<Fields>): LocalReply {
    const { sessions, options } = this
    const handOff = this.handOffs.open(query.get('ticket') ?? '', placeOf(site))
    if (handOff === undefined) return browserPage(NO_ATTEMPT)
    const back = site.url + handOff.path
    const nowMs = Date.now()
    if (nowMs > handOff.untilMs) return this.expiredPage(back)
    const nonce = this.nonce.read(fields)
    if (nonce === undefined) return browserPage({ ...NO_COOKIE, link: tryAgain(back) })
    // Two tabs started a login at once, and the other tab's nonce cookie won. The page restarts the
    // login if necessary.
    if (hashed(nonce) !== handOff.browser) return redirect(back)
    this.count('done')
    options.logger.info('logged in', { subject: handOff.session.subject, url: site.url })
    const cookie = sessions.write(handOff.session, placeOf(site), nowMs, site.prefix)
    return redirect(back, [cookie, sessions.signedOut.below(site.prefix).clear()])
  }

  /**
   * Logs out and shows a confirmation page. Redirecting to the site would just start another login.
   */
  logout(site: Site, fields: Readonly<Fields>): LocalReply {
    if (isOfOtherOrigin(fields, new URL(site.url).origin)) {
      const link = { href: site.url + LOGOUT_PATH, text: 'Sign out' }
      return browserPage({ status: 403, title: 'Sign out?', text: ASKED_BY_OTHER, link })
    }
    const link = { href: `${site.url}/`, text: 'Sign in again' }
    const page = browserPage({ status: 200, title: 'Signed out', text: SIGNED_OUT, link })
    const session = this.sessions.find(fields, placeOf(site), Date.now(), site.prefix)
    if (session !== undefined) this.options.logouts.add(session)
    const signedOut = this.sessions.signedOut.below(site.prefix)
    const cookies = [this.sessions.cookie.below(site.prefix).clear(), this.nonce.clear()]
    return withCookies(page, [...cookies, signedOut.set('1', this.options.config.lifetimeMs)])
  }

  private async toProvider(
    way: Pick<Attempt, 'site' | 'path' | 'browser'>,
    isFresh: boolean,
    cookies: readonly string[] = [],
  ): Promise<LocalReply> {
    const nowMs = Date.now()
    const challenge = { verifier: randomText(), freshSinceMs: isFresh ? nowMs : undefined }
    const state = this.attempts.close({ ...way, ...challenge, untilMs: nowMs + ATTEMPT_MS }, '')
    const url = await this.provider.authorizationUrl(state, challenge)
    if (!(url instanceof URL)) return this.failurePage(url, way.site.url + way.path)
    return redirect(url.href, cookies)
  }

  private count(outcome: 'done' | 'expired' | ProviderFailure['failure']): void {
    this.options.logins.with(this.options.port, outcome).inc()
  }

  private expiredPage(back: string): LocalReply {
    this.count('expired')
    const text = 'The sign-in took too long.'
    return browserPage({ status: 400, title: 'Sign-in expired', text, link: tryAgain(back) })
  }

  private failurePage({ failure, reason, note }: ProviderFailure, back: string): LocalReply {
    this.count(failure)
    return {
      ...browserPage({
        ...FAILURES[failure],
        ...(note !== undefined && { note }),
        link: tryAgain(back),
      }),
      detail: reason,
    }
  }
}

const LOGIN_REQUIRED = requestError(401, 'login required')

const FORM_NOT_SENT: BrowserPage = {
  status: 401,
  title: 'Sign-in required',
  text: 'You are not signed in, so the form was not sent. Sign in, then send it again.',
}

const SIGNED_OUT =
  'You are signed out of this site. Other sites and your provider are not affected.'
const ASKED_BY_OTHER = 'Another site sent you here. You have not been signed out yet.'

const NO_ATTEMPT: BrowserPage = {
  status: 400,
  title: 'Invalid sign-in',
  text: 'This link does not belong to an active sign-in. Open the site again to start over.',
}

const NO_COOKIE: BrowserPage = {
  status: 400,
  title: 'Sign-in needs cookies',
  text: 'This browser did not start the sign-in, or it blocks cookies from this site.',
}

const FAILURES = {
  unavailable: {
    status: 503,
    title: 'Sign-in not available',
    text: 'The sign-in provider is not responding correctly. Try again later.',
  },
  denied: { status: 403, title: 'Sign-in denied', text: 'The provider did not sign you in.' },
  refused: { status: 502, title: 'Sign-in failed', text: 'The sign-in could not be completed.' },
  stale: {
    status: 403,
    title: 'Sign in again',
    text: 'The provider did not ask you to reauthenticate. Try again, or sign out at the ' +
      'provider first.',
  },
} as const satisfies Record<ProviderFailure['failure'], BrowserPage>

/** Returns the string that binds a sealed value to a site. */
export function placeOf({ url, key }: Site): string {
  return `${url} ${key}`
}

/**
 * Sanitizes the path to return to after login. It is always appended to the site's URL, so `//x`
 * and `/\x` cannot become open redirects.
 */
export function returnPath(target: string): string {
  const escaped = target.replace(/[^\x21-\x7e]/g, (sign) =>
    sign > '\xff' ? '' : `%${sign.charCodeAt(0).toString(16).padStart(2, '0')}`,
  )
  const shorter = [escaped, escaped.replace(/\?.*/, '')]
  return shorter.find((path) => path.startsWith('/') && path.length <= PATH_MAX) ?? '/'
}

function withCookies(reply: LocalReply, cookies: readonly string[]): LocalReply {
  return { ...reply, fields: { ...reply.fields, 'Set-Cookie': cookies } }
}

function redirect(location: string, cookies: readonly string[] = []): LocalReply {
  const fields = { Location: location, 'Cache-Control': 'no-store' }
  return withCookies(localReply(302, { ...fields, 'Referrer-Policy': 'no-referrer' }), cookies)
}

function tryAgain(href: string): BrowserPage['link'] {
  return { href, text: 'Try again' }
}

function randomText(): string {
  return randomBytes(32).toString('base64url')
}

function hashed(nonce: string): string {
  return hash('sha256', nonce, 'base64url')
}
