import { parseTarget } from '#core/protocol/target.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { shapeValidator } from '#std/shape.ts'
import { defineRecordKind } from '../../state/records/record-kind.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'

/** A network service: one target in an agent's network, exposed as an endpoint. */
export interface Service {
  /** The network's endpoint ID, in the service's tenant. Read it with `getNetworkId`. */
  readonly via: string
  /** The target address, as `host:port`. */
  readonly target: string
  /** `http`, `https` or `tcp`. An unknown value from a newer release is treated as `tcp`. */
  readonly protocol: string
  /** `preserve`, `rewrite`, or a literal Host header for the target. See `getHostSetting`. */
  readonly host?: string | undefined
  readonly serverName?: string | undefined
  /** The trusted CA certificates, as PEM. */
  readonly rootCas?: string | undefined
  readonly insecureSkipVerify?: boolean | undefined
  readonly sinceMs: number
}

/**
 * A suffix that the stored record of an `https` service has on `via`. It is a control character,
 * which no endpoint ID contains.
 */
export const HTTPS_MARKER = '\u001e'

export function getNetworkId({ via }: Service): string {
  return via.replace(HTTPS_MARKER, '')
}

export function getProtocol({ protocol }: Service): 'http' | 'https' | 'tcp' {
  return protocol === 'http' || protocol === 'https' ? protocol : 'tcp'
}

/**
 * Returns the effective `host` setting. It defaults to `rewrite` for https, since a TLS server
 * expects the name in its certificate rather than the endpoint's name.
 */
export function getHostSetting({ protocol, host }: Service): string {
  return host ?? (protocol === 'https' ? 'rewrite' : 'preserve')
}

/**
 * Whether the service requires the agent to proxy at the HTTP level (for TLS or Host rewriting).
 */
export function needsHttp(service: Service): boolean {
  return service.protocol === 'https' || getHostSetting(service) !== 'preserve'
}

const parseShape = shapeValidator({
  via: 'text',
  target: 'text',
  protocol: 'text',
  host: 'text?',
  serverName: 'text?',
  rootCas: 'text?',
  insecureSkipVerify: 'boolean?',
  sinceMs: 'integer',
})

/** The network service records, keyed by route key. */
export const SERVICE = defineRecordKind<Service>({
  name: 'service',
  auditedFields: ['via', 'target', 'protocol', 'host', 'serverName', 'insecureSkipVerify'],
  parse: (value) => {
    const service = parseShape(value)
    return service && parseTarget(service.target) && service
  },
  budget: 100_000,
  getTenantId: (key) => splitRouteKey(asRouteKey(key)).tenantId,
})
