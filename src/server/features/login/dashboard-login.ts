import type { AdminScope, Grant } from '../../../auth/grant.ts'
import type { LocalRequest } from '../../../net/edge/local-request.ts'
import { requestError, type LocalReply } from '../../../net/http/local-reply.ts'
import { PAGES_PATH } from '../../../net/http/static-pages.ts'
import { peerAddress } from '../../../net/socket/peer-address.ts'
import type { AdminLogin, LoggedIn, LoginDocument } from '../../admin/admin-login.ts'
import { unmetCondition } from '../../access/rules/claim-conditions.ts'
import type { AdminLoginConfig } from '../../access/login-settings.ts'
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
import type { Session } from './sessions.ts'
import { Demands } from './user.ts'

const LACKS_CLAIMS = {
  read: requestError(403, 'you lack the claims of admin.login.read'),
  write: requestError(403, 'you lack the claims of admin.login.write'),
} as const

/**
 * OIDC login for the dashboard (`admin.login`). The admin port also serves as its own callback
 * host.
 */
export class DashboardLogin implements AdminLogin {
  private readonly config: AdminLoginConfig
  private readonly shared: SharedOptions
  private readonly site: Site
  private readonly demands: Demands
  private readonly flow: LoginFlow

  constructor(config: AdminLoginConfig, leewayMs: number, shared: SharedOptions) {
    const url = new URL(config.url).href.replace(/\/+$/, '')
    this.config = config
    this.shared = shared
    this.site = { url, key: '' }
    this.demands = new Demands([{ claims: config.read }, { claims: config.write }], config)
    const demandsOf = (): Demands => this.demands
    this.flow = new LoginFlow({
      ...shared,
      port: 'admin',
      config,
      callbackUrl: url,
      leewayMs,
      demandsOf,
    })
  }

  ownPath(
    { rawHeaders, socket }: LocalRequest,
    { pathname, searchParams }: URL,
  ): LocalReply | Promise<LocalReply> | undefined {
    const { flow, site } = this
    switch (pathname) {
      case LOGIN_PATH:
        return flow.begin(site, `${PAGES_PATH}#${searchParams.get('page') ?? ''}`, rawHeaders)
      case CALLBACK_PATH:
        return flow.callback({ query: searchParams, clientAddress: peerAddress(socket) })
      case HAND_OFF_PATH:
        return flow.handOff(site, searchParams, rawHeaders)
      case LOGOUT_PATH:
        return flow.logout(site, rawHeaders)
      default:
        return undefined
    }
  }

  admit(request: LocalRequest, scope: AdminScope): LoggedIn | LocalReply | undefined {
    const { method, rawHeaders } = request
    const session = this.sessionOf(request)
    if (session === undefined) return undefined
    const { origin } = new URL(this.site.url)
    if (canAct(method, rawHeaders) && isOfOtherOrigin(rawHeaders, origin)) return OTHER_ORIGIN
    const admin = this.scopeOf(session)
    if (admin !== 'write' && admin !== scope) return LACKS_CLAIMS[scope]
    const { sessions } = this.flow
    const cookie = sessions.renewal(session, placeOf(this.site), Date.now())
    return {
      hasEnded: () =>
        Date.now() >= sessions.endOfUse(session, Date.now()) ||
        this.shared.isRevoked(session, this.site),
      identity: { grant: grantOf(session, admin), tenantId: '', field: undefined },
      responseFields: { 'cache-control': 'no-store', ...(cookie && { 'set-cookie': cookie }) },
    }
  }

  describe(request: LocalRequest): LoginDocument {
    const { url } = this.site
    const session = this.sessionOf(request)
    const user = session?.email ?? session?.name ?? session?.subject
    return { login_url: url + LOGIN_PATH, logout_url: url + LOGOUT_PATH, user }
  }

  private sessionOf({ rawHeaders }: LocalRequest): Session | undefined {
    const { site, flow, shared, demands } = this
    const session = flow.sessions.find(rawHeaders, placeOf(site), Date.now())
    if (session === undefined || shared.isRevoked(session, site)) return undefined
    // The claim requirements have changed since login, so the user may have claims that the session
    // did not store.
    const isOutdated = session.chosenFor !== demands.digest && this.scopeOf(session) !== 'write'
    return isOutdated ? undefined : session
  }

  private scopeOf(session: Session): AdminScope | undefined {
    return (['write', 'read'] as const).find((scope) => {
      const claims = this.config[scope]
      return claims.length > 0 && unmetCondition(claims, session) === undefined
    })
  }
}

/** Converts a session to a grant, so that it can stand in for a token in the audit log. */
function grantOf({ subject }: Session, admin: AdminScope): Grant {
  const nothing = { listen: [], connect: [], hosts: [], tenantId: undefined }
  return { ...nothing, admin, subject, expiresAtMs: 0, keyFingerprint: '' }
}
