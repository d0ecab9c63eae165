import { hash } from 'node:crypto'
import { DENIALS, type Denied } from '../../auth/denial.ts'
import { SHARE_LINK_CHARACTERS_MAX, SHARE_LINK_PARAMETER } from '../../auth/link-claim.ts'
import { type Identity, whenResolved } from '../../auth/port-gate.ts'
import type { ProxyGate } from '../../auth/proxy-gate.ts'
import { headerValue, withoutHeader } from '../../http/headers.ts'
import { negotiateErrorPage, isPageNavigation } from '../../net/http/browser-page.ts'
import { type LocalReply, localReply, requestError } from '../../net/http/local-reply.ts'
import { DAY_MS } from '../../std/duration.ts'
import { normalizeHost } from '../../std/host-name.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { AccessCheck } from './access-check.ts'
import type { Verdict } from './access-request.ts'
import { Cookie, withPrivateCaching, withoutForgedCookies, withoutPikoCookies } from './cookies.ts'
import { isCrossOrigin } from './cross-origin.ts'
import { hasPikoToken } from './proxy-token-auth.ts'
import type { RequestFilter } from './request-filter.ts'
import {
  isWorkerScriptRequest,
  toWorkerSafeRedirect,
  placeholderWorkerReply,
} from './service-workers.ts'

/**
 * Matches the share link query parameter, even if a buggy client put `&` in the path or escaped the
 * separator.
 */
const LINK_PARAMETER_PATTERN = new RegExp(`([?&]|&amp;|%3[Ff])${SHARE_LINK_PARAMETER}=([^&]*)(&?)`)

/**
 * Matches only share link cookies. Other Piko cookies may belong to a Piko dashboard behind the
 * tunnel.
 */
const LINK_COOKIE = /^[\s=]*__host-piko-link/i

/** How long the cookie outlives its token, so that the user can be told why access is denied. */
const COOKIE_GRACE_MS = DAY_MS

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

/**
 * Stops services from setting share link cookies, and marks responses to share link sessions as
 * private. It applies to every endpoint, because `x-piko-endpoint` makes any service reachable
 * under any host.
 */
export const LINK_FILTER: RequestFilter = {
  response: (headers, _status, { request: { grant } }) => {
    const sanitizedHeaders = withoutForgedCookies(headers, LINK_COOKIE)
    return grant?.link === undefined ? sanitizedHeaders : withPrivateCaching(sanitizedHeaders)
  },
}

/**
 * Share links: lets a browser authenticate with a Piko token that has the link claim
 * (`auth/link-claim.ts`).
 *
 *     GET /a?piko-link=<token> ─▶ 303 to /a, with the token in a cookie
 *     GET /a with the cookie   ─▶ becomes the request's token, which later steps check
 *
 * The token itself is the session. Nodes therefore keep no state, a link can be used any number of
 * times, and the session ends when the token expires or is revoked. If `proxy.links` is off, links
 * grant no access, but their tokens are still hidden from services.
 */
export class ShareLinks {
  private readonly gate: ProxyGate
  private readonly isEnabled: boolean

  constructor(gate: ProxyGate, isEnabled: boolean) {
    this.gate = gate
    this.isEnabled = isEnabled
  }

  /**
   * Processes a link token in the URL or cookie. `hostTenantId` is the tenant that `proxy.hosts`
   * assigns to the host, if any.
   */
  authenticate(check: AccessCheck, hostTenantId: string): Verdict | Promise<Verdict> {
    const { request } = check
    check.request = withoutLinkTokens(request)
    const urlToken = LINK_PARAMETER_PATTERN.exec(request.target)?.[2]
    if (urlToken !== undefined) return this.exchangeForCookie(check, urlToken, hostTenantId)
    if (!this.isEnabled || request.isTcp || hasPikoToken(check)) return undefined
    const cookieToken = getLinkCookie(request).read(request.headers)
    return cookieToken === undefined
      ? undefined
      : this.resumeSession(check, cookieToken, hostTenantId)
  }

  private exchangeForCookie(
    check: AccessCheck,
    token: string,
    hostTenantId: string,
  ): Verdict | Promise<Verdict> {
    const { request } = check
    const { method, headers } = request
    if ((method !== 'GET' && method !== 'HEAD') || request.isTcp) return METHOD_NOT_ALLOWED
    if (!this.isEnabled) return LINKS_DISABLED
    if (token.length > SHARE_LINK_CHARACTERS_MAX) return TOKEN_TOO_LONG
    if (!acceptsSecureCookie(check)) return HTTPS_REQUIRED
    return whenResolved(this.verify(check, token, hostTenantId), (outcome) => {
      if ('refused' in outcome) return toDenialReply(this.gate.refuse(outcome), request)
      const maxAgeMs = this.gate.getShareLinkExpiryMs(outcome) - Date.now() + COOKIE_GRACE_MS
      const redirect = localReply(303, {
        Location: toRedirectLocation(request.target),
        'Set-Cookie': getLinkCookie(request).set(token, maxAgeMs),
        'Cache-Control': 'no-store',
        'Referrer-Policy': 'no-referrer',
      })
      return toWorkerSafeRedirect({ ...redirect, error: 'link opened' }, headers)
    })
  }

  /**
   * Resumes a session from the cookie. An invalid session is not rejected here, because a rule may
   * still admit the request by another method.
   */
  private resumeSession(
    check: AccessCheck,
    token: string,
    hostTenantId: string,
  ): undefined | Promise<undefined> {
    const { request, clientAddress: address } = check
    const { method, headers } = request
    // A sibling host is same-site, so browsers also send the cookie on requests from its pages.
    if (isCrossOrigin(headers, getOrigin(check)) && !isPageNavigation(method, headers)) {
      check.shareLinkRejection = { reply: CROSS_ORIGIN_DENIED }
      return undefined
    }
    return whenResolved(this.verify(check, token, hostTenantId), (outcome): undefined => {
      if ('refused' in outcome) {
        check.shareLinkRejection = { denied: outcome, reply: toDenialReply(outcome, request) }
        return
      }
      const { tenantId } = outcome
      const expiresAtMs = (): number => this.gate.getShareLinkExpiryMs(outcome)
      check.token = { credentials: { token, tokenHeader: undefined, tenantId, address }, outcome }
      check.tenantId = tenantId
      check.authResults = [{ method: 'token', caller: undefined, expiresAtMs }]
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
      const grantedEndpoint = outcome.grant?.connect?.[0] ?? ''
      // Host labels are case-insensitive. The resolved endpoint id is compared exactly in a later
      // step.
      if (
        isRoutedByHost
          ? grantedEndpoint.toLowerCase() === requestedId.toLowerCase()
          : grantedEndpoint === requestedId
      ) {
        return outcome
      }
      const failedClaim = { claim: 'piko.connect', found: grantedEndpoint, expected: requestedId }
      return { refused: 'endpoint-not-permitted', failed: failedClaim } as const
    })
  }
}

/**
 * Returns the endpoint's share link cookie. Each endpoint has a separate cookie, because several
 * endpoints may share a host.
 */
function getLinkCookie({ endpointId = '' }: EdgeRequest): Cookie {
  return new Cookie(`link-${hash('sha256', endpointId.toLowerCase(), 'hex').slice(0, 16)}`)
}

/** Strips share link tokens from a request before it is forwarded or logged. */
export function withoutLinkTokens(request: EdgeRequest): EdgeRequest {
  let { target } = request
  let headers = withoutPikoCookies(request.headers, LINK_COOKIE)
  // The token can appear in Referer, because a service worker can serve the link's URL without
  // contacting Piko.
  if (LINK_PARAMETER_PATTERN.test(headerValue(headers, 'referer') ?? ''))
    headers = withoutHeader(headers, 'referer')
  target = target.replace(
    LINK_PARAMETER_PATTERN,
    (_, leadingSeparator: string, __, trailingSeparator: string) =>
      trailingSeparator && leadingSeparator,
  )
  // A valid link never has the parameter twice, so drop everything from a second occurrence on.
  const secondIndex = target.search(LINK_PARAMETER_PATTERN)
  return { ...request, headers, target: secondIndex < 0 ? target : target.slice(0, secondIndex) }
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

function toDenialReply(
  { refused: denialReason }: Denied,
  { method, headers }: EdgeRequest,
): LocalReply {
  const reply = DENIALS[denialReason]
  if (reply.status !== 401) return reply
  const isExpiredOrRevoked = denialReason === 'expired-token' || denialReason === 'revoked-token'
  // Replace the app's service worker. Otherwise the worker would answer the user's next share link
  // from its cache, and Piko would never see the new token.
  if (isExpiredOrRevoked && isWorkerScriptRequest(method, headers))
    return placeholderWorkerReply('')
  return negotiateErrorPage(reply, headers, isExpiredOrRevoked ? EXPIRED_PAGE : INVALID_PAGE)
}
