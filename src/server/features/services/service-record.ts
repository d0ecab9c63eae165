import { parseTarget } from '../../../announcement/target.ts'
import { asRouteKey } from '../../../cluster/route-key.ts'
import { shaped } from '../../../std/shape.ts'
import { defineRecordKind } from '../../records/record-kind.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'

/** One target in the network of an agent, as an endpoint. */
export interface Service {
  /** The endpoint of the network, in the tenant of the service. */
  readonly via: string
  /** `host:port`. */
  readonly target: string
  /** `http` or `tcp`. Any word of a later release is treated as `tcp`. */
  readonly protocol: string
  readonly sinceMs: number
}

const shape = shaped({ via: 'text', target: 'text', protocol: 'text', sinceMs: 'integer' })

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
