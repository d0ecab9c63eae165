import type { RouteKey } from '#core/routing-table/route-key.ts'
import { clusterSecrets } from '../../cluster/membership/key-ring.ts'
import { getCallbackOrigin, hasLogin } from '../../ingress/access/login-settings.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { defineFeature, type FeatureComponents, type NodeServices } from '../feature.ts'
import { DashboardLogin } from './dashboard-login.ts'
import { EndpointLogin } from './endpoint-login.ts'
import type { SharedLoginOptions } from './login-flow.ts'
import { LoggedOutSessions } from './logged-out-sessions.ts'

/** Browser login through an OIDC provider, for endpoints and for the dashboard. */
export const login = defineFeature({
  build: (node, primary): FeatureComponents => {
    const { proxy, admin } = node.config
    const callbackUrl = hasLogin(proxy.login) ? getCallbackOrigin(proxy) : undefined
    if (callbackUrl === undefined && !hasLogin(admin.login)) return {}
    const hasDashboard = primary !== undefined && hasLogin(admin.login)
    const sharedOptions = buildSharedOptions(node)
    const adminLogin = hasDashboard
      ? new DashboardLogin(admin.login, admin.auth.leewayMs, sharedOptions)
      : undefined
    const handlers = [sharedOptions.logouts.handler]
    if (callbackUrl === undefined) return { adminLogin, handlers }
    const method = new EndpointLogin(node, callbackUrl, sharedOptions)
    const { handleCallbackHost: internalHost, filter } = method
    return { adminLogin, handlers, accessMethod: method, internalHost, filterFor: () => filter }
  },
})

function buildSharedOptions(node: NodeServices): SharedLoginOptions {
  const { config, logger, metrics, authentication } = node
  const help = 'Browser logins through the OIDC provider, by port and outcome.'
  return {
    secrets: clusterSecrets(config.cluster),
    logouts: new LoggedOutSessions(node),
    logger: logger.child('auth'),
    loginCounters: metrics.counterFamily('piko_logins_total', help, ['port', 'outcome']),
    isRevoked: (session, { key }) =>
      authentication.revokedTokens.has(session, splitRouteKey(key as RouteKey).tenantId),
  }
}
