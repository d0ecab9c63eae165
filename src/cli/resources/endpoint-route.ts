import type { EndpointDetailDocument } from '../../server/features/presence/endpoint-operations.ts'
import type { ApiSession } from '../api/api-session.ts'
import { fetchClientCommands } from '../api/fetch-client-commands.ts'
import { SERVICES } from './service.ts'

/** Says how to reach an endpoint. `call` is a curl command, if requests need routing headers. */
export async function describeRoute(
  api: ApiSession,
  adminUrl: string,
  detail: EndpointDetailDocument,
): Promise<{ readonly url: string; readonly call?: string }> {
  const { id, tenant_id: tenantId, urls = [] } = detail
  if (urls.length > 0) return { url: urls.join(' ') }
  if (await isTcpOnly(api, detail)) return { url: 'none; connect with "piko forward"' }
  const commands = await fetchClientCommands(api, adminUrl)
  return {
    url: 'the proxy port, with routing headers (see below)',
    call: commands.curlCommand({ id, tenantId }),
  }
}

/** A network service lists its network's tunnels, which say nothing about its own protocol. */
async function isTcpOnly(
  api: ApiSession,
  { id, tenant_id: tenant, via, connected }: EndpointDetailDocument,
): Promise<boolean> {
  if (via === undefined)
    return connected.some((tunnel) => tunnel.tcp_only === true || tunnel.network !== undefined)
  // The token may lack the scope, and 0.3.0 nodes have no `id` filter.
  const services = await api.list(SERVICES, { id, tenant }).catch(() => [])
  return services.find((service) => service.tenant_id === tenant)?.protocol === 'tcp'
}
