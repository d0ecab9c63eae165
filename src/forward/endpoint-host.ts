import { parseIp } from '#std/ip-address.ts'

export interface EndpointName {
  readonly endpointId: string
  /** Empty if the endpoint has no tenant. */
  readonly tenantId: string
}

const HOST_FORMS = '<endpoint>.<tenant>.piko or <endpoint>.piko'
const HOST_PATTERN = /^((?:[\w-]{1,63}\.)+)piko\.?$/i

/**
 * Parses the host name that a client of an `all_endpoints` port asks for. IDs are case-sensitive
 * and may contain dots, so a name with capitals or extra labels could mean several endpoints.
 */
export function parseEndpointHost(host: string): EndpointName | { readonly refused: string } {
  if (parseIp(host) !== undefined) {
    const hint = 'let the proxy resolve the name (socks5h://), or use a fixed port'
    return { refused: `${host} is an IP address; connect to ${HOST_FORMS} and ${hint}` }
  }
  const labels = HOST_PATTERN.exec(host)?.[1]?.slice(0, -1)
  if (labels === undefined) return { refused: `${host} is not of the form ${HOST_FORMS}` }
  const [endpointId = '', tenantId = '', ...extraLabels] = labels.split('.')
  if (extraLabels.length > 0 || /[A-Z]/.test(labels))
    return { refused: `${host} is ambiguous; an ID with dots or capitals needs a fixed port` }
  return { endpointId, tenantId }
}
