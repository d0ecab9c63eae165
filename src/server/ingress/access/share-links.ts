import { hash } from 'node:crypto'
import { findCredentials } from '#io/auth/gates/credentials.ts'
import { DENIALS, type Denied } from '#io/auth/gates/denial.ts'
import { SHARE_LINK_CHARACTERS_MAX } from '#io/auth/tokens/link-claim.ts'
import { type Identity, whenResolved } from '#io/auth/gates/port-gate.ts'
import type { ProxyGate } from '#io/auth/gates/proxy-gate.ts'
import { headerValue } from '#core/http/headers.ts'
import { mayUseAmbientCredentials } from '#io/net/http/cross-origin.ts'
import {
  type LocalReply,
  localReply,
  type ReplyHeaders,
  requestError,
} from '#io/net/http/local-reply.ts'
import { DAY_MS } from '#std/duration.ts'
import { normalizeHost } from '#std/host-name.ts'
import { isReservedName } from '#std/reserved-name.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { AccessCheck, ShareLinkRejection } from './access-check.ts'
import type { Verdict } from './access-request.ts'
import { Cookie } from './cookies.ts'
import { getGrant, hasPikoToken } from './proxy-token-auth.ts'
import {
  isWorkerScriptRequest,
  toWorkerSafeRedirect,
  placeholderWorkerReply,
} from './service-workers.ts'

/** How long the cookie outlives its token, so that the user can be told why access is denied. */
const COOKIE_GRACE_MS = DAY_MS

/** Marks a cookie value as a reference to another cookie. No JWT starts with this character. */
const REFERENCE_PREFIX = '~'

const EXPIRED_PAGE = {
  title: 'This link is no longer valid',
  text: 'Ask the sender for a new link.',
}
const INVALID_PAGE = {
  title: 'This link is invalid',
  text: 'Check that you copied the whole link, or ask the sender for a new one.',
}

const LINKS_DISABLED = requestError(403, 'links are off: see proxy.links')
const HTTPS_REQUIRED = requestError(403, 'a link needs HTTPS')
const TOKEN_TOO_LONG = requestError(
  403,
  `a link's token has at most ${SHARE_LINK_CHARACTERS_MAX} characters`,
)
const CROSS_ORIGIN_DENIED = requestError(403, 'pages of other origins may not use this link')
const METHOD_NOT_ALLOWED: LocalReply = {
  ...requestError(405, 'a link is opened with GET'),
  headers: { Allow: 'GET, HEAD' },
}

export interface ShareLinksOptions {
  readonly gate: ProxyGate
  /** `proxy.links`. */
  readonly isEnabled: boolean
  /** Whether other sites may show share links in an iframe (`proxy.link_embed_origins`). */
  readonly isEmbeddable: boolean
  /** Returns a denial if a public endpoint shares the request's origin. */
  readonly checkSharedOrigin: (check: AccessCheck) => Verdict
}

/**
 * Share links: lets a browser authenticate with a Piko token that has the link claim
 * (`io/auth/tokens/link-claim.ts`).
 *
 *     GET /a?piko-link=<token> ─▶ 303 to /a, with the token in a cookie
 *     GET /a with the cookie   ─▶ becomes the request's token, which later steps check
 *
 * The token itself is the session. Nodes therefore keep no state, a link can be used any number of
 * times, and the session ends when the token expires or is revoked. If `proxy.links` is off, links
 * grant no access, but their tokens are still hidden from services.
 *
 * A link never gives less access than no link. No method here rejects a request: an unusable link
 * is recorded in `check.shareLinkRejection`, and the request continues as if it had none.
 */
export class ShareLinks {
  private readonly options: ShareLinksOptions
  private readonly gate: ProxyGate

  constructor(options: ShareLinksOptions) {
    this.options = options
    this.gate = options.gate
  }

  /**
   * Processes a link token in the URL or cookie. `hostTenantId` is the tenant that `proxy.hosts`
   * assigns to the host, if any.
   */
  authenticate(check: AccessCheck, hostTenantId: string): Verdict | Promise<Verdict> {
    return whenResolved(
      this.exchangeForCookie(check, hostTenantId),
      (redirect) => redirect ?? this.resumeSession(check, hostTenantId),
    )
  }

  /** Drops a session that has expired or been revoked, or that a public endpoint could misuse. */
  dropUnusableSession(check: AccessCheck): undefined {
    const { token, originalCheck } = check
    if (token === undefined || getGrant(check)?.link === undefined) return
    const outcome = originalCheck === undefined ? token.outcome : this.gate.recheck(token.outcome)
    const reply =
      'refused' in outcome ? DENIALS[outcome.refused] : this.options.checkSharedOrigin(check)
    if (reply === undefined) return
    check.shareLinkRejection = { reply, isAuthentic: true }
    check.token = {
      credentials: findCredentials([], check.clientAddress),
      outcome: { refused: 'missing-authorization' },
    }
  }

  private exchangeForCookie(check: AccessCheck, hostTenantId: string): Verdict | Promise<Verdict> {
    const { request } = check
    const { isEnabled, isEmbeddable: isPartitioned } = this.options
    const token = request.linkTokens?.urlToken
    if (token === undefined) return undefined
    if (!canRedirect(request)) return ignoreLink(check, { reply: METHOD_NOT_ALLOWED })
    if (!isEnabled) return ignoreLink(check, { reply: LINKS_DISABLED })
    if (token.length > SHARE_LINK_CHARACTERS_MAX)
      return ignoreLink(check, { reply: TOKEN_TOO_LONG })
    if (!acceptsSecureCookie(check)) return ignoreLink(check, { reply: HTTPS_REQUIRED })
    return whenResolved(this.verify(check, token, hostTenantId), (outcome) => {
      if ('refused' in outcome) return ignoreLink(check, toRejection(outcome, request))
      const maxAgeMs = this.gate.getShareLinkExpiryMs(outcome) - Date.now() + COOKIE_GRACE_MS
      const cookies = toLinkCookies(token, outcome.grant?.connect ?? []).map(([cookie, value]) =>
        cookie.set(value, maxAgeMs, { isPartitioned }),
      )
      return redirectWithoutToken(request, 'link opened', { 'Set-Cookie': cookies })
    })
  }

  private resumeSession(check: AccessCheck, hostTenantId: string): undefined | Promise<undefined> {
    const { request, clientAddress: address } = check
    const { kind, method, headers, linkTokens, endpointId = '' } = request
    if (!this.options.isEnabled || kind !== 'http' || hasPikoToken(check)) return undefined
    const token = readLinkCookies(linkTokens?.cookies ?? [], endpointId)
    if (token === undefined) return undefined
    return whenResolved(this.verify(check, token, hostTenantId), (outcome): undefined => {
      if ('refused' in outcome) return ignoreLink(check, toRejection(outcome, request))
      // With embed origins, the browser enforces their list through `frame-ancestors`.
      const allowsFrames =
        this.options.isEmbeddable || hostTenantId !== '' || !isReservedName(endpointId)
      // Browsers also send the cookie on requests from a sibling host or from the embedding page.
      if (!mayUseAmbientCredentials(method, headers, getOrigin(check), { allowsFrames }))
        return ignoreLink(check, { reply: CROSS_ORIGIN_DENIED, isAuthentic: true })
      const { tenantId } = outcome
      const expiresAtMs = (): number => this.gate.getShareLinkExpiryMs(outcome)
      check.token = { credentials: { token, tokenHeader: undefined, tenantId, address }, outcome }
      check.tenantId = tenantId
      check.authResults = [{ method: 'token', caller: undefined, expiresAtMs }]
      return undefined
    })
  }

  private verify(
    { request, clientAddress: address }: AccessCheck,
    token: string,
    hostTenantId: string,
  ): Identity | Denied | Promise<Identity | Denied> {
    const credentials = { token, tokenHeader: undefined, tenantId: hostTenantId, address }
    return whenResolved(this.gate.authenticateShareLink(credentials, request.host), (outcome) => {
      if ('refused' in outcome) return outcome
      const { endpointId: requestedId = '', isRoutedByHost } = request
      const grantedIds = outcome.grant?.connect ?? []
      // Host labels are case-insensitive. The resolved endpoint id is compared exactly in a later
      // step.
      const isGranted = isRoutedByHost
        ? grantedIds.some((id) => id.toLowerCase() === requestedId.toLowerCase())
        : grantedIds.includes(requestedId)
      if (isGranted) return outcome
      const found = grantedIds.join(', ')
      const failedClaim = { claim: 'piko.connect', found, expected: requestedId }
      return { refused: 'endpoint-not-permitted', failed: failedClaim } as const
    })
  }
}

/**
 * Redirects a request that was authorized despite an unusable link in its URL. The token may be
 * valid elsewhere, so it must not stay in the address bar, where the page's scripts could read it.
 */
export function redirectIgnoredLink({ request }: AccessCheck): Verdict {
  return request.linkTokens?.urlToken !== undefined && canRedirect(request)
    ? redirectWithoutToken(request, 'link ignored')
    : undefined
}

function ignoreLink(check: AccessCheck, rejection: ShareLinkRejection): undefined {
  check.shareLinkRejection ??= rejection
}

function canRedirect({ kind, method }: EdgeRequest): boolean {
  return kind === 'http' && (method === 'GET' || method === 'HEAD')
}

function redirectWithoutToken(
  request: EdgeRequest,
  logReason: string,
  headers?: ReplyHeaders,
): LocalReply {
  const redirect = localReply(303, {
    Location: toRedirectLocation(request.target),
    ...headers,
    'Cache-Control': 'no-store',
    'Referrer-Policy': 'no-referrer',
  })
  return toWorkerSafeRedirect({ ...redirect, error: logReason }, request.headers)
}

/**
 * Builds a safe redirect target. Browsers would read `//a` and `/\a` as the host `a` (WHATWG URL,
 * "relative slash state").
 */
function toRedirectLocation(target: string): string {
  const percentEncode = (character: string): string =>
    `%${character.charCodeAt(0).toString(16).padStart(2, '0')}`
  return target.replace(/^[/\\]*/, '/').replaceAll(/[^!-~]/g, percentEncode)
}

function isLocalhost(host: string): boolean {
  return normalizeHost(host).endsWith('.localhost')
}

/**
 * Whether the browser will store a Secure cookie, which requires a trustworthy origin. Browsers
 * send Sec-Fetch-Site only to such origins, so that header shows that the client uses TLS even if
 * Piko does not know about the load balancer that terminates it.
 */
function acceptsSecureCookie({ isSecure, request: { host, headers } }: AccessCheck): boolean {
  return isSecure || isLocalhost(host) || headerValue(headers, 'sec-fetch-site') !== undefined
}

function getOrigin({ isSecure, request: { host } }: AccessCheck): string {
  return `${!isSecure && isLocalhost(host) ? 'http' : 'https'}://${host.toLowerCase()}`
}

function toRejection(denied: Denied, { method, headers }: EdgeRequest): ShareLinkRejection {
  const denial = DENIALS[denied.refused]
  if (denial.status !== 401) return { denied, reply: denial }
  if (denied.refused !== 'expired-token' && denied.refused !== 'revoked-token')
    return { denied, reply: { ...denial, page: INVALID_PAGE } }
  // Replace the app's service worker. Otherwise the worker would answer the user's next share link
  // from its cache, and Piko would never see the new token.
  const reply = isWorkerScriptRequest(method, headers)
    ? placeholderWorkerReply('')
    : { ...denial, page: EXPIRED_PAGE }
  return { denied, reply, isAuthentic: true }
}

/**
 * Returns the cookies and values that store a share link's token. Each endpoint has its own cookie,
 * because several endpoints may share a host. A token for several endpoints is stored once, to keep
 * the Cookie header small, and the endpoints' cookies refer to it:
 *
 *     one endpoint    link-<shop>=<token>
 *     several         link-<shop>=~set-<id>; link-<api>=~set-<id>; link-set-<id>=<token>
 */
function toLinkCookies(token: string, endpointIds: readonly string[]): [Cookie, string][] {
  const cookies = endpointIds.map((id) => getLinkCookie(digest(id)))
  if (cookies.length === 1) return cookies.map((cookie) => [cookie, token])
  const setId = `set-${digest(JSON.stringify(endpointIds.toSorted()))}`
  const references = cookies.map((cookie): [Cookie, string] => [cookie, REFERENCE_PREFIX + setId])
  return [[getLinkCookie(setId), token], ...references]
}

/** Returns the endpoint's unverified token from a request's share link cookies. */
function readLinkCookies(cookies: readonly string[], endpointId: string): string | undefined {
  const value = getLinkCookie(digest(endpointId)).findNewest(cookies)
  return value?.startsWith(REFERENCE_PREFIX) === true
    ? getLinkCookie(value.slice(REFERENCE_PREFIX.length)).findNewest(cookies)
    : value
}

function getLinkCookie(id: string): Cookie {
  return new Cookie(`link-${id}`)
}

function digest(name: string): string {
  return hash('sha256', name.toLowerCase(), 'hex').slice(0, 16)
}
