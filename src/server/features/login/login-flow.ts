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

/** What a browser logs in to. */
export interface Site {
  /** From the settings, never from a request alone. No slash at its end. */
  readonly url: string
  /** The route key of the endpoint; '' for the admin port. */
  readonly key: string
  /** The end of `url` under a host with paths. Each path has cookies of its own. */
  readonly prefix?: string | undefined
}

/** The options that the logins of both ports have in common. */
export interface SharedOptions {
  /** The cluster's secret, then those that are accepted, too. */
  readonly secrets: readonly string[]
  readonly isRevoked: (session: Session, site: Site) => boolean
  readonly logouts: Logouts
  readonly logger: Logger
  /** By port and outcome. */
  readonly logins: Family<Counter>
}

export interface LoginFlowOptions extends SharedOptions {
  readonly port: 'proxy' | 'admin'
  readonly config: LoginConfig
  /** Precedes CALLBACK_PATH. */
  readonly callbackUrl: string
  /** `auth.leeway` of the port. */
  readonly leewayMs: number
  readonly demandsOf: (site: Site) => Demands
}

/** The way back to a browser. */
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

/** The path travels in `state`, which providers limit. */
const PATH_MAX = 1_200
/** Name, value and attributes (RFC 6265 §6.1). */
const COOKIE_BYTES_MAX = 4_096

/**
 * A login without state on any node. Each step may reach another node.
 *
 *     site                       provider         callback host             site
 *     begin ─── state ─────────▶ form ── code ──▶ callback ── hand-off ───▶ handOff ─▶ the page
 *     sets the nonce cookie                       redeems the code          needs the nonce cookie,
 *                                                                           sets the session cookie
 *
 * The callback host has no cookie. Whoever brings it a stolen code gets a hand-off that only the
 * browser that began can use; whoever sends a victim their own hand-off logs nobody in.
 */
export class LoginFlow {
  readonly sessions: Sessions
  private readonly options: LoginFlowOptions
  private readonly provider: Provider
  private readonly attempts: Seal<Attempt>
  private readonly handOffs: Seal<HandOff>
  /** One for all attempts and tabs of a browser. */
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

  /** The reply to a request without a session: the way to the login that its sender can take. */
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
    // A service worker may show this as a page. Only then does a browser follow Refresh.
    const refresh = method === 'GET' && { Refresh: `0; url=${href}` }
    const json = { error: LOGIN_REQUIRED.error, login_url: loginUrl }
    return { ...LOGIN_REQUIRED, json, fields: { 'Cache-Control': 'no-store', ...refresh } }
  }

  /** Sends the browser to the provider, and later back to `target`. */
  async begin(site: Site, target: string, fields: Readonly<Fields>): Promise<LocalReply> {
    const sent = this.nonce.read(fields) ?? ''
    const nonce = /^[\w-]{43}$/.test(sent) ? sent : randomText()
    // After a logout or a revocation the provider must not let the same user in unasked.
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
    // A browser without the revoked cookie began like all others: only now is the user known.
    const askedAtMs = Math.max(provided.authenticatedAtMs ?? nowMs, freshSinceMs ?? 0)
    const wasRevoked = (issuedAtMs: number): boolean =>
      this.options.isRevoked({ ...session, issuedAtMs, renewedAtMs: nowMs }, site)
    if (wasRevoked(askedAtMs) && !wasRevoked(nowMs))
      return this.toProvider({ site, path, browser }, true)
    if (this.sessions.write(session, '', nowMs, site.prefix).length > COOKIE_BYTES_MAX) {
      const reason = 'the claims that the rules name do not fit into a cookie'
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
    // Two tabs began at once, and the other's cookie came last. The page begins anew if it must.
    if (hashed(nonce) !== handOff.browser) return redirect(back)
    this.count('done')
    options.logger.info('logged in', { subject: handOff.session.subject, url: site.url })
    const cookie = sessions.write(handOff.session, placeOf(site), nowMs, site.prefix)
    return redirect(back, [cookie, sessions.signedOut.below(site.prefix).clear()])
  }

  /** Ends in a page: a redirect to the site would begin the next login. */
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
const ASKED_BY_OTHER = 'Another site has sent you here. You are not signed out yet.'

const NO_ATTEMPT: BrowserPage = {
  status: 400,
  title: 'Sign-in not valid',
  text: 'This address belongs to no sign-in. Open the site that you want again.',
}

const NO_COOKIE: BrowserPage = {
  status: 400,
  title: 'Sign-in needs cookies',
  text: 'This browser did not begin the sign-in, or it blocks the cookies of this site.',
}

const FAILURES = {
  unavailable: {
    status: 503,
    title: 'Sign-in not available',
    text: 'The sign-in provider does not respond as it should. Try again later.',
  },
  denied: { status: 403, title: 'Sign-in denied', text: 'The provider did not sign you in.' },
  refused: { status: 502, title: 'Sign-in failed', text: 'The sign-in could not be completed.' },
  stale: {
    status: 403,
    title: 'Sign in again',
    text: 'The provider did not ask who you are. Try again, or sign out at the provider first.',
  },
} as const satisfies Record<ProviderFailure['failure'], BrowserPage>

/** Names a site in sealed values. */
export function placeOf({ url, key }: Site): string {
  return `${url} ${key}`
}

/**
 * The path to which a login returns. It is always put after the site's URL, so that `//x` and
 * `/\x` remain paths.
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
