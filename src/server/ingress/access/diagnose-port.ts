import { isAuthEnabled } from '#io/auth/settings.ts'
import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import type { AccessRules } from './rules/access-rules.ts'
import type { RuleEnvironment } from './rules/rule-problems.ts'
import { selectRules } from './rules/rule-selection.ts'
import { authorizesClients, checkTokenExemption, type TcpPort } from './tcp-port.ts'

/** The node state that access decisions depend on. */
export interface AccessState {
  readonly config: RuleEnvironment
  readonly tenants: TenantDirectory
  readonly table: ClusterTable
  readonly accessRules: AccessRules
}

/**
 * Returns why no client can use a TCP port, or undefined if this node knows of no reason. This is
 * only a diagnostic for operators; AccessControl still checks each connection.
 */
export function diagnosePort(node: AccessState, port: TcpPort): string | undefined {
  const { tenants, table, accessRules } = node
  const { tenantId, endpointId, incarnation } = port
  const isTenantGone =
    tenants.get(tenantId) === undefined || tenants.isReplaced(tenantId, incarnation)
  if (tenantId !== '' && isTenantGone) return 'its tenant was deleted'
  const routeKey = tenants.toRouteKey(tenantId, endpointId)
  if (table.listeners.get(routeKey)?.isNetwork === true) {
    return (
      'the endpoint is a network agent; create a service for the target with "piko service ' +
      'create", and open a port for that service'
    )
  }
  const ruleSelection = selectRules(accessRules.get(routeKey), {
    target: '',
    kind: 'tcp-port',
    headers: [],
  })
  const [rule] = ruleSelection.rules
  if (ruleSelection.reason === 'http-only')
    return 'the rules of the endpoint admit HTTP requests only'
  if (rule?.allow.length === 0) return "the endpoint's access rule admits nobody"
  const allowsAnonymous = rule?.allow.includes('public') ?? !isAuthEnabled(node.config.proxy.auth)
  if (!authorizesClients(port) && node.config.proxy.tls.clientCas !== '') {
    return needsClientsError('clients need a certificate')
  }
  if (allowsAnonymous) return undefined
  if (!authorizesClients(port)) return needsClientsError('the endpoint needs a token')
  const isHttp = table.getServingNodes(routeKey).length > 0 && table.mayServeHttp(routeKey)
  return rule && checkTokenExemption(rule, isHttp)?.message
}

function needsClientsError(reason: string): string {
  return `${reason}, so the port needs --networks or --public (in a file: networks or public)`
}
