import { hash } from 'node:crypto'
import { DENIALS, type Denied } from '../../auth/denial.ts'
import { LINK_CHARACTERS_MAX, LINK_PARAMETER } from '../../auth/link-claim.ts'
import { type Identity, whenKnown } from '../../auth/port-gate.ts'
import type { ProxyGate } from '../../auth/proxy-gate.ts'
import { fieldValue, withoutField } from '../../http/fields.ts'
import { forClient, isPageNavigation } from '../../net/http/browser-page.ts'
import { type LocalReply, localReply, requestError } from '../../net/http/local-reply.ts'
import { DAY_MS } from '../../std/duration.ts'
import { hostNameOf } from '../../std/host-name.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { AccessCheck } from './access-check.ts'
import type { Verdict } from './access-request.ts'
import { Cookie, keptPrivate, withoutForgedCookies, withoutOwnCookies } from './cookies.ts'
import { isOfOtherOrigin } from './other-origins.ts'
import { hasOwnToken } from './port-token.ts'
import type { RequestFilter } from './request-filter.ts'
import { asksForWorker, pastWorker, standInWorker } from './service-workers.ts'

/**
 * Matches the share link query parameter, even if a buggy client put `&` in the path or escaped the
 * separator.
 */
const PARAMETER = new RegExp(`([?&]|&amp;|%3[Ff])${LINK_PARAMETER}=([^&]*)(&?)`)

/**
 * Matches only share link cookies. Other Piko cookies may belong to a Piko dashboard behind the
 * tunnel.
 */
const LINK_COOKIE = /^[\s=]*__host-piko-link/i

/** How long the cookie outlives its token, so that the user can be told why access is denied. */
const REMEMBERED_MS = DAY_MS

const ENDED = { title: 'This link is no longer valid', text: 'Ask the sender for a new link.' }
const INVALID = {
  title: 'This link is invalid',
  text: 'Check that you copied the whole link, or ask the sender for a new one.',
}

const LINKS_OFF = requestError(403, 'links are off: see proxy.links')
const NEEDS_HTTPS = requestError(403, 'a link needs HTTPS')
const TOO_LONG = requestError(403, `a link's token has at most ${LINK_CHARACTERS_MAX} characters`)
const OTHER_ORIGIN = requestError(403, 'pages of other origins may not use this link')
const ONLY_PAGES: LocalReply = {
  ...requestError(405, 'a link is opened with GET'),
  fields: { Allow: 'GET, HEAD' },
}

/**
 * Applies to every endpoint, because x-piko-endpoint makes any service reachable under any host.
 */
export const LINK_FILTER: RequestFilter = {
  response: (fields, _status, { request: { grant } }) => {
    const own = withoutForgedCookies(fields, LINK_COOKIE)
    return grant?.link === undefined ? own : keptPrivate(own)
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
export class Links {
  private readonly gate: ProxyGate
  private readonly isOn: boolean

  constructor(gate: ProxyGate, isOn: boolean) {
    this.gate = gate
    this.isOn = isOn
  }

  /**
   * Processes a link token in the URL or cookie. `hostTenantId` is the tenant that `proxy.hosts`
   * assigns to the host, if any.
   */
  examine(check: AccessCheck, owner: string): Verdict | Promise<Verdict> {
    const { request } = check
    check.request = withoutLinks(request)
    const inUrl = PARAMETER.exec(request.target)?.[2]
    if (inUrl !== undefined) return this.exchange(check, inUrl, owner)
    if (!this.isOn || request.isTcp || hasOwnToken(check)) return undefined
    const inCookie = cookieOf(request).read(request.fields)
    return inCookie === undefined ? undefined : this.resume(check, inCookie, owner)
  }

  private exchange(check: AccessCheck, token: string, owner: string): Verdict | Promise<Verdict> {
    const { request } = check
    const { method, fields } = request
    if ((method !== 'GET' && method !== 'HEAD') || request.isTcp) return ONLY_PAGES
    if (!this.isOn) return LINKS_OFF
    if (token.length > LINK_CHARACTERS_MAX) return TOO_LONG
    if (!keepsCookie(check)) return NEEDS_HTTPS
    return whenKnown(this.verify(check, token, owner), (outcome) => {
      if ('refused' in outcome) return refusalOf(this.gate.refuse(outcome), request)
      const lastsMs = this.gate.endOfLink(outcome) - Date.now() + REMEMBERED_MS
      const redirect = localReply(303, {
        Location: locationOf(request.target),
        'Set-Cookie': cookieOf(request).set(token, lastsMs),
        'Cache-Control': 'no-store',
        'Referrer-Policy': 'no-referrer',
      })
      return pastWorker({ ...redirect, error: 'link opened' }, fields)
    })
  }

  /**
   * Resumes a session from the cookie. An invalid session is not rejected here, because a rule may
   * still admit the request by another method.
   */
  private resume(check: AccessCheck, token: string, owner: string): undefined | Promise<undefined> {
    const { request, clientAddress: address } = check
    const { method, fields } = request
    // A sibling host is same-site, so browsers also send the cookie on requests from its pages.
    if (isOfOtherOrigin(fields, originOf(check)) && !isPageNavigation(method, fields)) {
      check.linkRefusal = { reply: OTHER_ORIGIN }
      return undefined
    }
    return whenKnown(this.verify(check, token, owner), (outcome): undefined => {
      if ('refused' in outcome) {
        check.linkRefusal = { denied: outcome, reply: refusalOf(outcome, request) }
        return
      }
      const { tenantId } = outcome
      const endsAtMs = (): number => this.gate.endOfLink(outcome)
      check.token = { credentials: { token, field: undefined, tenantId, address }, outcome }
      check.tenantId = tenantId
      check.proofs = [{ way: 'token', caller: undefined, endsAtMs }]
    })
  }

  private verify(
    { request, clientAddress: address }: AccessCheck,
    token: string,
    owner: string,
  ): Identity | Denied | Promise<Identity | Denied> {
    const credentials = { token, field: undefined, tenantId: owner, address }
    return whenKnown(this.gate.examineLink(credentials, request.host), (outcome) => {
      if ('refused' in outcome) return outcome
      const { endpointId: named = '', isNamedByHost } = request
      const found = outcome.grant?.connect?.[0] ?? ''
      // Host labels are case-insensitive. The resolved endpoint id is compared exactly in a later
      // step.
      if (isNamedByHost ? found.toLowerCase() === named.toLowerCase() : found === named) {
        return outcome
      }
      const failed = { claim: 'piko.connect', found, expected: named }
      return { refused: 'endpoint-not-permitted', failed } as const
    })
  }
}

/** Each endpoint has its own cookie, because several endpoints may share a host. */
function cookieOf({ endpointId = '' }: EdgeRequest): Cookie {
  return new Cookie(`link-${hash('sha256', endpointId.toLowerCase(), 'hex').slice(0, 16)}`)
}

/** Strips share link tokens from a request before it is forwarded or logged. */
export function withoutLinks(request: EdgeRequest): EdgeRequest {
  let { target } = request
  let fields = withoutOwnCookies(request.fields, LINK_COOKIE)
  // The token can appear in Referer, because a service worker can serve the link's URL without
  // contacting Piko.
  if (PARAMETER.test(fieldValue(fields, 'referer') ?? '')) fields = withoutField(fields, 'referer')
  target = target.replace(PARAMETER, (_, before: string, __, after: string) => after && before)
  // A valid link never has the parameter twice, so drop everything from a second occurrence on.
  const second = target.search(PARAMETER)
  return { ...request, fields, target: second < 0 ? target : target.slice(0, second) }
}

/**
 * Builds a safe redirect target. Browsers would read `//a` and `/\a` as the host `a` (WHATWG URL,
 * "relative slash state").
 */
function locationOf(target: string): string {
  const escaped = (sign: string): string => `%${sign.charCodeAt(0).toString(16).padStart(2, '0')}`
  return target.replace(/^[/\\]*/, '/').replaceAll(/[^!-~]/g, escaped)
}

function isLocal(host: string): boolean {
  return hostNameOf(host).endsWith('.localhost')
}

/**
 * Whether the browser will store a Secure cookie, which requires a trustworthy origin. Browsers
 * send Sec-Fetch-Site only to such origins, so it also reveals TLS terminated at a load balancer
 * unknown to Piko.
 */
function keepsCookie({ isSecure, request: { host, fields } }: AccessCheck): boolean {
  return isSecure || isLocal(host) || fieldValue(fields, 'sec-fetch-site') !== undefined
}

function originOf({ isSecure, request: { host } }: AccessCheck): string {
  return `${!isSecure && isLocal(host) ? 'http' : 'https'}://${host.toLowerCase()}`
}

function refusalOf({ refused }: Denied, { method, fields }: EdgeRequest): LocalReply {
  const reply = DENIALS[refused]
  if (reply.status !== 401) return reply
  const hasEnded = refused === 'expired-token' || refused === 'revoked-token'
  // Replace the app's service worker. It would otherwise serve the next link from its cache, and
  // Piko would never see it.
  if (hasEnded && asksForWorker(method, fields)) return standInWorker('')
  return forClient(reply, fields, hasEnded ? ENDED : INVALID)
}
