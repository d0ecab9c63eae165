import type { EndpointDetailDocument } from '#server/features/presence/endpoint-operations.ts'
import type { ApiSession } from '../api/api-session.ts'
import { fetchClientCommands } from '../api/fetch-client-commands.ts'
import { SERVICES } from './service.ts'

interface RouteDescription {
  readonly url: string
  /** A curl command, if requests need routing headers. */
  readonly call?: string
  /** A network service's target, and why agents cannot reach it. */
  readonly target: string | undefined
}

/** Says how to reach an endpoint, and where it leads. */
export async function describeRoute(
  api: ApiSession,
  adminUrl: string,
  detail: EndpointDetailDocument,
): Promise<RouteDescription> {
  const { id, tenant_id: tenantId, urls, via, connected } = detail
  // The token may lack the scope.
  const services =
    via === undefined ? [] : await api.list(SERVICES, { id, tenant: tenantId }).catch(() => [])
  const service = services.find((item) => item.id === id && item.tenant_id === tenantId)
  const target = service?.cause
    ? `${service.target} (${service.state}: ${service.cause})`
    : service?.target
  if (urls.length > 0) return { url: urls.join(' '), target }
  // A network service lists its network's tunnels, which say nothing about its own protocol.
  const isTcpOnly =
    via === undefined
      ? connected.some((tunnel) => tunnel.tcp_only === true || tunnel.network !== undefined)
      : service?.protocol === 'tcp'
  if (isTcpOnly) return { url: 'none; connect with "piko forward"', target }
  const commands = await fetchClientCommands(api, adminUrl)
  return {
    url: 'the proxy port, with routing headers (see below)',
    call: commands.curlCommand({ id, tenantId }),
    target,
  }
}
