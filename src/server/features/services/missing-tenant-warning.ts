import type { NodeServices } from '../feature.ts'

const TENANTS_SHOWN_MAX = 3

/**
 * Warns about a service without a tenant whose network may belong to one. This is not an error,
 * because the network's agent may connect later. Requests with a tenant-bound token always have a
 * tenant, so they never see the names of others.
 */
export function findMissingTenantWarning(
  { tenants, table }: Pick<NodeServices, 'tenants' | 'table'>,
  tenantId: string,
  via: string,
): string | undefined {
  const hasNetwork = (id: string) => table.getServingNodes(tenants.toRouteKey(id, via)).length > 0
  if (tenantId !== '' || hasNetwork('')) return undefined
  const tenantIds = tenants.all().flatMap(({ id }) => tenants.getNamespace(id) || [])
  if (tenantIds.length === 0) return undefined
  const network = `the network ${JSON.stringify(via)}`
  const remedy = 'delete the service, and create it again with --tenant'
  const owners = tenantIds.filter(hasNetwork)
  if (owners.length === 0)
    return `${network} is not connected; if it belongs to a tenant, ${remedy}`
  const more = owners.length > TENANTS_SHOWN_MAX ? ' or another of its tenants' : ''
  return (
    `this service cannot reach ${network}, which belongs to a tenant; ` +
    `${remedy} ${owners.slice(0, TENANTS_SHOWN_MAX).join(' or ')}${more}`
  )
}
