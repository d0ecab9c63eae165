import type { RouteKey } from '../../../cluster/route-key.ts'
import { isField } from '../../../http/fields.ts'
import { withoutQuery } from '../../../log/field-selection.ts'
import { browserPage, isPageNavigation } from '../../../net/http/browser-page.ts'
import { requestError, type LocalReply } from '../../../net/http/local-reply.ts'
import { hostNameOf } from '../../../std/host-name.ts'
import type { AccessMethod, HostRequest, Proof } from '../../access/access-method.ts'
import type { Verdict, AccessRequest } from '../../access/access-request.ts'
import type { Caller } from '../../access/caller.ts'
import type { RequestFilter } from '../../access/request-filter.ts'
import { unmetCondition } from '../../access/rules/claim-conditions.ts'
import type { AccessRule } from '../../access/rules/settings.ts'
import { isSecureUrl } from '../../access/login-settings.ts'
import { below } from '../../hosts/host-paths.ts'
import type { NodeServices } from '../feature.ts'
import { keptPrivate, withoutForgedCookies, withoutOwnCookies } from '../../access/cookies.ts'
import {
  CALLBACK_PATH,
  HAND_OFF_PATH,
  LOGIN_PATH,
  LOGOUT_PATH,
  LoginFlow,
  placeOf,
} from './login-flow.ts'
import type { SharedOptions, Site } from './login-flow.ts'
import { canAct, isOfOtherOrigin, OTHER_ORIGIN } from '../../access/other-origins.ts'
import { pastWorker } from '../../access/service-workers.ts'
import type { Session } from './sessions.ts'
import { Demands } from './user.ts'

const ONLY_LOGINS = requestError(404, 'this host serves logins only')
const UNKNOWN_HOST = requestError(
  401,
  'login needs a host of the endpoint from proxy.public_url, proxy.hosts or a tenant',
)

type Services = Pick<NodeServices, 'config' | 'accessRules' | 'publicOrigins'>

/**
 * OIDC login for endpoints (`proxy.login`). Authenticates browsers with a session that is bound to
 * one host and endpoint.
 */
export class EndpointLogin implements AccessMethod {
  readonly name = 'login'
  private readonly node: Services
  private readonly callbackHost: string
  private readonly flow: LoginFlow
  /** Caches the last rule that each session satisfied. */
  private readonly met = new WeakMap<Session, AccessRule>()

  /**
   * Protects the login cookies. Applies to every endpoint, because x-piko-endpoint lets a client
   * reach any service through any host.
   */
  readonly filter: RequestFilter = {
    hide: withoutOwnCookies,
    response: (fields, _status, { request: { caller } }) => {
      const own = withoutForgedCookies(fields)
      return caller !== undefined && 'chosenFor' in caller ? keptPrivate(own) : own
    },
  }

  constructor(node: Services, callbackUrl: string, shared: SharedOptions) {
    const config = node.config.proxy.login
    const demandsOf = ({ key }: Site): Demands => this.demandsOf(key as RouteKey)
    this.node = node
    this.callbackHost = hostNameOf(new URL(callbackUrl).host)
    const { leewayMs } = node.config.proxy.auth
    this.flow = new LoginFlow({
      ...shared,
      port: 'proxy',
      config,
      callbackUrl,
      leewayMs,
      demandsOf,
    })
  }

  /**
   * Handles all requests to the callback host. No service may respond there, because its service
   * worker could read the authorization codes.
   */
  readonly ownHost = ({ request, clientAddress }: HostRequest): Verdict | Promise<LocalReply> => {
    const { host, target, method } = request
    const { callbackHost } = this
    if (!isField(host.slice(0, callbackHost.length), callbackHost)) return undefined
    if (hostNameOf(host) !== callbackHost) return undefined
    const isCallback = method === 'GET' && withoutQuery(target) === CALLBACK_PATH
    return isCallback ? this.flow.callback({ query: queryOf(target), clientAddress }) : ONLY_LOGINS
  }

  identify(asked: AccessRequest, rule: AccessRule): Proof | Verdict {
    const { method, fields } = asked.request
    const site = this.siteOf(asked)
    if (site === undefined) return undefined
    const { sessions } = this.flow
    const place = placeOf(site)
    const nowMs = Date.now()
    const session = sessions.find(fields, place, nowMs, site.prefix)
    if (session === undefined || this.isOutdated(session, rule, asked.routeKey)) return undefined
    const origin = site.prefix ? site.url.slice(0, -site.prefix.length) : site.url
    if (canAct(method, fields) && isOfOtherOrigin(fields, origin)) return OTHER_ORIGIN
    const cookie = sessions.renewal(session, place, nowMs, site.prefix)
    const responseFields =
      cookie === undefined ? undefined : ['Set-Cookie', cookie, 'Cache-Control', 'private']
    // Strip the cookies here. The filter would do it too, but at the cost of another copy of the
    // request.
    const left = withoutOwnCookies(fields)
    const endsAtMs = (usedAtMs: number): number => sessions.endOfUse(session, usedAtMs)
    const fits = (other: AccessRule): boolean => !this.isOutdated(session, other, asked.routeKey)
    return { way: this.name, caller: session, fields: left, responseFields, endsAtMs, fits }
  }

  challenge(asked: AccessRequest): LocalReply | Promise<LocalReply> {
    const site = this.siteOf(asked)
    if (site === undefined || !isSecureUrl(new URL(site.url))) return UNKNOWN_HOST
    return this.flow.challenge(site, { ...asked.request, target: targetInSite(asked) })
  }

  ownPath(asked: AccessRequest): Verdict | Promise<LocalReply> {
    const { fields } = asked.request
    const target = targetInSite(asked)
    if (!target.startsWith('/_piko/')) return undefined
    const path = withoutQuery(target)
    if (path !== LOGIN_PATH && path !== HAND_OFF_PATH && path !== LOGOUT_PATH) return undefined
    const site = this.siteOf(asked)
    if (site === undefined) return UNKNOWN_HOST
    if (path === LOGOUT_PATH) return this.flow.logout(site, fields)
    const query = queryOf(target)
    if (path === HAND_OFF_PATH) return pastWorker(this.flow.handOff(site, query, fields), fields)
    if (!isSecureUrl(new URL(site.url))) return UNKNOWN_HOST
    // Convert the decoded query parameter back to the raw bytes that a request target holds.
    const back = Buffer.from(query.get('return') ?? '/').toString('latin1')
    return this.flow.begin(site, back, fields).then((reply) => pastWorker(reply, fields))
  }

  denial({ request, mount }: AccessRequest, caller: Caller): LocalReply | undefined {
    if (!isPageNavigation(request.method, request.fields)) return undefined
    const user = caller.email ?? caller.name ?? caller.subject
    const text = `You are signed in as ${user}, who has no access here.`
    const link = { href: (mount?.prefix ?? '') + LOGOUT_PATH, text: 'Sign out' }
    return browserPage({ status: 403, title: 'No access', text, link })
  }

  private siteOf({ request, routeKey, mount }: AccessRequest): Site | undefined {
    const origin = this.node.publicOrigins.of(request.host, routeKey, mount)
    if (origin === undefined) return undefined
    return { url: origin + (mount?.prefix ?? ''), key: routeKey, prefix: mount?.prefix }
  }

  /** Whether the rule may require a claim that the user has but the session did not store. */
  private isOutdated(session: Session, rule: AccessRule, routeKey: RouteKey): boolean {
    if (rule.claims.length === 0 || this.met.get(session) === rule) return false
    if (unmetCondition(rule.claims, session) !== undefined) {
      return session.chosenFor !== this.demandsOf(routeKey).digest
    }
    this.met.set(session, rule)
    return false
  }

  private demandsOf(routeKey: RouteKey): Demands {
    const rules = this.node.accessRules.of(routeKey)
    const { login } = this.node.config.proxy
    const ofLogin = rules.filter(({ allow }) => allow.includes('login'))
    return new Demands(ofLogin, login)
  }
}

/** Returns the request target relative to the site's URL. */
function targetInSite({ request: { target }, mount }: AccessRequest): string {
  return mount === undefined ? target : below(mount.prefix, target)
}

function queryOf(target: string): URLSearchParams {
  return new URLSearchParams(target.slice(withoutQuery(target).length))
}
