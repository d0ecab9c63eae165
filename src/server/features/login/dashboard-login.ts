import type { AdminScope, Grant } from '#io/auth/tokens/grant.ts'
import type { LocalRequest } from '#io/net/edge/local-request.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import { PAGES_PATH } from '#io/net/http/static-pages.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import type { AdminLogin, AdminSession, LoginDocument } from '../../admin/admin-login.ts'
import { findUnmetCondition } from '../../ingress/access/rules/claim-conditions.ts'
import type { AdminLoginConfig } from '../../ingress/access/login-settings.ts'
import {
  CALLBACK_PATH,
  TICKET_PATH,
  LOGIN_PATH,
  LOGOUT_PATH,
  LoginFlow,
  getSiteId,
} from './login-flow.ts'
import type { SharedLoginOptions, Site } from './login-flow.ts'
import { canChangeState, isCrossOrigin } from '#io/net/http/cross-origin.ts'
import type { Session } from './sessions.ts'
import { ClaimRequirements } from './user.ts'

const CROSS_ORIGIN_ERROR = new ApiError(
  'cross-origin',
  'a page of another origin cannot make changes with your dashboard login',
)

function missingClaimsError(scope: AdminScope): ApiError {
  return new ApiError(
    'insufficient-scope',
    `your account has no ${scope} access: it lacks the claims that admin.login.${scope} requires`,
  )
}

/**
 * OIDC login for the dashboard (`admin.login`). The admin port also serves the OIDC redirect URI.
 */
export class DashboardLogin implements AdminLogin {
  private readonly config: AdminLoginConfig
  private readonly sharedOptions: SharedLoginOptions
  private readonly site: Site
  private readonly requirements: ClaimRequirements
  private readonly flow: LoginFlow

  constructor(config: AdminLoginConfig, leewayMs: number, sharedOptions: SharedLoginOptions) {
    const url = new URL(config.url).href.replace(/\/+$/, '')
    this.config = config
    this.sharedOptions = sharedOptions
    this.site = { url, key: '' }
    this.requirements = new ClaimRequirements(
      [{ claims: config.read }, { claims: config.write }],
      config,
    )
    const getRequirements = (): ClaimRequirements => this.requirements
    this.flow = new LoginFlow({
      ...sharedOptions,
      port: 'admin',
      config,
      callbackUrl: url,
      leewayMs,
      getRequirements,
    })
  }

  serveLoginPath(
    { rawHeaders, socket }: LocalRequest,
    { pathname, searchParams }: URL,
  ): LocalReply | Promise<LocalReply> | undefined {
    const { flow, site } = this
    switch (pathname) {
      case LOGIN_PATH:
        return flow.startLogin(site, `${PAGES_PATH}#${searchParams.get('page') ?? ''}`, rawHeaders)
      case CALLBACK_PATH:
        return flow.handleCallback({ query: searchParams, clientAddress: peerAddress(socket) })
      case TICKET_PATH:
        return flow.handOff(site, searchParams, rawHeaders)
      case LOGOUT_PATH:
        return flow.logout(site, rawHeaders)
      default:
        return undefined
    }
  }

  admit(request: LocalRequest, scope: AdminScope): AdminSession | ApiError | undefined {
    const { method, rawHeaders } = request
    const session = this.findSession(request)
    if (session === undefined) return undefined
    const { origin } = new URL(this.site.url)
    if (canChangeState(method, rawHeaders) && isCrossOrigin(rawHeaders, origin))
      return CROSS_ORIGIN_ERROR
    const adminScope = this.getAdminScope(session)
    if (adminScope !== 'write' && adminScope !== scope) return missingClaimsError(scope)
    const { sessions } = this.flow
    const cookie = sessions.renewIfDue(session, getSiteId(this.site), Date.now())
    return {
      hasExpired: () =>
        Date.now() >= sessions.getConnectionExpiryMs(session, Date.now()) ||
        this.sharedOptions.isRevoked(session, this.site),
      identity: { grant: toGrant(session, adminScope), tenantId: '', tokenHeader: undefined },
      responseHeaders: { 'cache-control': 'no-store', ...(cookie && { 'set-cookie': cookie }) },
    }
  }

  describe(request: LocalRequest): LoginDocument {
    const { url } = this.site
    const session = this.findSession(request)
    const user = session?.email ?? session?.name ?? session?.subject
    return { login_url: url + LOGIN_PATH, logout_url: url + LOGOUT_PATH, user }
  }

  private findSession({ rawHeaders }: LocalRequest): Session | undefined {
    const { site, flow, sharedOptions, requirements } = this
    const session = flow.sessions.find(rawHeaders, getSiteId(site), Date.now())
    if (session === undefined || sharedOptions.isRevoked(session, site)) return undefined
    // A session stores only the claims that were required at login. If the requirements have
    // changed since then, force a new login to fetch the missing claims. A session that already has
    // write access needs no more claims.
    const isOutdated =
      session.chosenFor !== requirements.digest && this.getAdminScope(session) !== 'write'
    return isOutdated ? undefined : session
  }

  private getAdminScope(session: Session): AdminScope | undefined {
    return (['write', 'read'] as const).find((scope) => {
      const claims = this.config[scope]
      return claims.length > 0 && findUnmetCondition(claims, session) === undefined
    })
  }
}

/**
 * Converts a session to a Grant (the identity and permissions of a verified token), so that the
 * audit log can treat sessions and tokens alike.
 */
function toGrant({ subject }: Session, adminScope: AdminScope): Grant {
  const noPermissions = { listen: [], connect: [], hosts: [], tenantId: undefined }
  return { ...noPermissions, admin: adminScope, subject, expiresAtMs: 0, keyFingerprint: '' }
}
