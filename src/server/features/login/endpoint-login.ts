import type { RouteKey } from '#core/routing-table/route-key.ts'
import { isHeader } from '#core/http/headers.ts'
import { withPrivateCaching } from '#core/http/private-caching.ts'
import { withoutQuery } from '#io/log/redaction.ts'
import { browserPage, isPageNavigation } from '#io/net/http/browser-page.ts'
import { requestError, type LocalReply } from '#io/net/http/local-reply.ts'
import { normalizeHost } from '#std/host-name.ts'
import type { AccessMethod, HostRequest, AuthResult } from '../../ingress/access/access-method.ts'
import type { Verdict, AccessRequest } from '../../ingress/access/access-request.ts'
import type { Caller } from '../../ingress/access/caller.ts'
import type { RequestFilter } from '../../ingress/access/request-filter.ts'
import { findUnmetCondition } from '../../ingress/access/rules/claim-conditions.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'
import { isSecureUrl } from '#io/net/http/secure-url.ts'
import { stripPrefix } from '#core/http/path-prefix.ts'
import { isShare } from '../../ingress/hosts/share-domain.ts'
import type { NodeServices } from '../feature.ts'
import { withoutForgedCookies, withoutPikoCookies } from '../../ingress/access/cookies.ts'
import {
  CALLBACK_PATH,
  TICKET_PATH,
  LOGIN_PATH,
  LOGOUT_PATH,
  LoginFlow,
  getSiteId,
} from './login-flow.ts'
import type { SharedLoginOptions, Site } from './login-flow.ts'
import {
  canChangeState,
  isCrossOrigin,
  isForeignFrameOrPrefetch,
  CROSS_ORIGIN_DENIED,
} from '#io/net/http/cross-origin.ts'
import { toWorkerSafeRedirect } from '../../ingress/access/service-workers.ts'
import type { Session } from './sessions.ts'
import { ClaimRequirements } from './user.ts'

const NOT_A_CALLBACK_REPLY = requestError(404, 'this host serves logins only')
const UNKNOWN_HOST_REPLY = requestError(
  401,
  'login needs a host of the endpoint from proxy.public_url, proxy.hosts or a tenant',
)

type LoginServices = Pick<NodeServices, 'config' | 'accessRules' | 'publicOrigins'>

/**
 * OIDC login for endpoints (`proxy.login`). Authenticates browsers with a session that is bound to
 * one host and endpoint.
 */
export class EndpointLogin implements AccessMethod {
  readonly name = 'login'
  private readonly node: LoginServices
  private readonly callbackHost: string
  private readonly flow: LoginFlow
  /** Caches the access rule that each session most recently satisfied. */
  private readonly satisfiedRules = new WeakMap<Session, AccessRule>()

  /**
   * Stops upstream services from reading or forging the login cookies. Applies to every endpoint,
   * because x-piko-endpoint lets a client reach any service through any host.
   */
  readonly filter: RequestFilter = {
    stripHeaders: withoutPikoCookies,
    response: (headers, _status, { request: { caller } }) => {
      const sanitizedHeaders = withoutForgedCookies(headers)
      return caller !== undefined && 'chosenFor' in caller
        ? withPrivateCaching(sanitizedHeaders)
        : sanitizedHeaders
    },
  }

  constructor(node: LoginServices, callbackUrl: string, sharedOptions: SharedLoginOptions) {
    const config = node.config.proxy.login
    const getRequirements = ({ key }: Site): ClaimRequirements =>
      this.getRequirements(key as RouteKey)
    this.node = node
    this.callbackHost = normalizeHost(new URL(callbackUrl).host)
    const { leewayMs } = node.config.proxy.auth
    this.flow = new LoginFlow({
      ...sharedOptions,
      port: 'proxy',
      config,
      callbackUrl,
      leewayMs,
      getRequirements,
    })
  }

  /**
   * Handles all requests to the OIDC callback host. These are never proxied, because an upstream
   * service could install a service worker there and read the authorization codes.
   */
  readonly handleCallbackHost = ({
    request,
    clientAddress,
  }: HostRequest): Verdict | Promise<LocalReply> => {
    const { host, target, method } = request
    const { callbackHost } = this
    if (!isHeader(host.slice(0, callbackHost.length), callbackHost)) return undefined
    if (normalizeHost(host) !== callbackHost) return undefined
    const isCallback = method === 'GET' && withoutQuery(target) === CALLBACK_PATH
    return isCallback
      ? this.flow.handleCallback({ query: parseQuery(target), clientAddress })
      : NOT_A_CALLBACK_REPLY
  }

  identify(accessRequest: AccessRequest, rule: AccessRule): AuthResult | Verdict {
    const { method, headers } = accessRequest.request
    const site = this.getSite(accessRequest)
    if (site === undefined) return undefined
    const { sessions } = this.flow
    const siteId = getSiteId(site)
    const nowMs = Date.now()
    const session = sessions.find(headers, siteId, nowMs, site.prefix)
    if (session === undefined || this.isOutdated(session, rule, accessRequest.routeKey))
      return undefined
    const origin = site.prefix ? site.url.slice(0, -site.prefix.length) : site.url
    if (canChangeState(method, headers) && isCrossOrigin(headers, origin))
      return CROSS_ORIGIN_DENIED
    if (isShare(accessRequest.routeKey) && isForeignFrameOrPrefetch(headers))
      return CROSS_ORIGIN_DENIED
    const cookie = sessions.renewIfDue(session, siteId, nowMs, site.prefix)
    const responseHeaders =
      cookie === undefined ? undefined : ['Set-Cookie', cookie, 'Cache-Control', 'private']
    // Strip the login cookies here. The request filter would also strip them, but would have to
    // copy the request again.
    const remainingHeaders = withoutPikoCookies(headers)
    const expiresAtMs = (usedAtMs: number): number =>
      sessions.getConnectionExpiryMs(session, usedAtMs)
    const satisfiesRule = (otherRule: AccessRule): boolean =>
      !this.isOutdated(session, otherRule, accessRequest.routeKey)
    return {
      method: this.name,
      caller: session,
      headers: remainingHeaders,
      responseHeaders,
      expiresAtMs,
      satisfies: satisfiesRule,
    }
  }

  challenge(accessRequest: AccessRequest): LocalReply | Promise<LocalReply> {
    const site = this.getSite(accessRequest)
    if (site === undefined || !isSecureUrl(new URL(site.url))) return UNKNOWN_HOST_REPLY
    return this.flow.challenge(site, {
      ...accessRequest.request,
      target: getSiteTarget(accessRequest),
    })
  }

  serveInternalPath(accessRequest: AccessRequest): Verdict | Promise<LocalReply> {
    const { headers } = accessRequest.request
    const target = getSiteTarget(accessRequest)
    if (!target.startsWith('/_piko/')) return undefined
    const path = withoutQuery(target)
    if (path !== LOGIN_PATH && path !== TICKET_PATH && path !== LOGOUT_PATH) return undefined
    const site = this.getSite(accessRequest)
    if (site === undefined) return UNKNOWN_HOST_REPLY
    if (path === LOGOUT_PATH) return this.flow.logout(site, headers)
    const query = parseQuery(target)
    if (path === TICKET_PATH)
      return toWorkerSafeRedirect(this.flow.handOff(site, query, headers), headers)
    if (!isSecureUrl(new URL(site.url))) return UNKNOWN_HOST_REPLY
    // Convert the decoded query parameter back to the raw bytes that a request target holds.
    const returnTarget = Buffer.from(query.get('return') ?? '/').toString('latin1')
    return this.flow
      .startLogin(site, returnTarget, headers)
      .then((reply) => toWorkerSafeRedirect(reply, headers))
  }

  buildDenialReply({ request, mount }: AccessRequest, caller: Caller): LocalReply | undefined {
    if (!isPageNavigation(request.method, request.headers)) return undefined
    const user = caller.email ?? caller.name ?? caller.subject
    const text = `You are signed in as ${user}, but this account does not have access.`
    const link = { href: (mount?.prefix ?? '') + LOGOUT_PATH, text: 'Sign out' }
    return browserPage({ status: 403, title: 'Access denied', text, link })
  }

  private getSite({ request, routeKey, mount }: AccessRequest): Site | undefined {
    const origin = this.node.publicOrigins.getOrigin(request.host, routeKey, mount)
    if (origin === undefined) return undefined
    return { url: origin + (mount?.prefix ?? ''), key: routeKey, prefix: mount?.prefix }
  }

  /**
   * Whether the user must log in again. True if the session does not satisfy the rule and the
   * required claims have changed since the login.
   */
  private isOutdated(session: Session, rule: AccessRule, routeKey: RouteKey): boolean {
    if (rule.claims.length === 0 || this.satisfiedRules.get(session) === rule) return false
    if (findUnmetCondition(rule.claims, session) !== undefined) {
      return session.chosenFor !== this.getRequirements(routeKey).digest
    }
    this.satisfiedRules.set(session, rule)
    return false
  }

  private getRequirements(routeKey: RouteKey): ClaimRequirements {
    const rules = this.node.accessRules.get(routeKey)
    const { login } = this.node.config.proxy
    const loginRules = rules.filter(({ allow }) => allow.includes('login'))
    return new ClaimRequirements(loginRules, login)
  }
}

/** Returns the request target relative to the site's URL. */
function getSiteTarget({ request: { target }, mount }: AccessRequest): string {
  return mount === undefined ? target : stripPrefix(mount.prefix, target)
}

function parseQuery(target: string): URLSearchParams {
  return new URLSearchParams(target.slice(withoutQuery(target).length))
}
