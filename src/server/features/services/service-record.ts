import { parseTarget } from '../../../protocol/target.ts'
import { asRouteKey } from '../../../cluster/route-key.ts'
import { shaped } from '../../../std/shape.ts'
import { defineRecordKind } from '../../records/record-kind.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'

/** One target in the network of an agent, as an endpoint. */
export interface Service {
  /** The endpoint of the network, in the tenant of the service. Read it with `viaOf`. */
  readonly via: string
  /** `host:port`. */
  readonly target: string
  /** `http`, `https` or `tcp`. Any word of a later release is treated as `tcp`. */
  readonly protocol: string
  /** `preserve`, `rewrite`, or the Host that the target gets. See `hostOf`. */
  readonly host?: string | undefined
  readonly serverName?: string | undefined
  /** PEM. */
  readonly rootCas?: string | undefined
  readonly insecureSkipVerify?: boolean | undefined
  readonly sinceMs: number
}

/**
 * Follows `via` in a service with `https`. A node of 0.3.0 would send its requests without TLS. No
 * endpoint id has a control character, so such a node finds no network and sends nothing.
 */
export const HTTPS_MARK = '\u001e'

export function viaOf({ via }: Service): string {
  return via.replace(HTTPS_MARK, '')
}

export function protocolOf({ protocol }: Service): 'http' | 'https' | 'tcp' {
  return protocol === 'http' || protocol === 'https' ? protocol : 'tcp'
}

/** A server with TLS knows the name of its certificate, and hardly that of the endpoint. */
export function hostOf({ protocol, host }: Service): string {
  return host ?? (protocol === 'https' ? 'rewrite' : 'preserve')
}

/** Whether the agent has to read the requests, which agents and nodes of 0.3.0 do not provide. */
export function needsHttp(service: Service): boolean {
  return service.protocol === 'https' || hostOf(service) !== 'preserve'
}

const shape = shaped({
  via: 'text',
  target: 'text',
  protocol: 'text',
  host: 'text?',
  serverName: 'text?',
  rootCas: 'text?',
  insecureSkipVerify: 'boolean?',
  sinceMs: 'integer',
})

/** A service, under its route key. */
export const SERVICE = defineRecordKind<Service>({
  name: 'service',
  parse: (value) => {
    const service = shape(value)
    return service && parseTarget(service.target) && service
  },
  budget: 100_000,
  tenantOf: (key) => splitRouteKey(asRouteKey(key)).tenantId,
})
