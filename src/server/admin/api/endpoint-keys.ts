import type { RouteKey } from '../../../cluster/route-key.ts'
import type { EndpointName } from '../../features/presence/endpoint-operations.ts'
import { ApiError } from './operation.ts'
import { unknownTenant } from '../../features/tenants/tenant-operations.ts'
import { endpointIdError, routeKeyOf } from '../../tenants/route-key.ts'

export interface EndpointKeysOptions {
  readonly isTenant: (id: string) => boolean
  /** Whether tenants have endpoints of their own, or share them all. */
  readonly tenantNamespaces: boolean
}

/** The route keys of endpoints that operators name. */
export class EndpointKeys {
  private readonly options: EndpointKeysOptions

  constructor(options: EndpointKeysOptions) {
    this.options = options
  }

  of({ id, tenant }: EndpointName): RouteKey {
    return routeKeyOf(this.namespaceOf(tenant), id)
  }

  /** Why there can be no such endpoint; undefined when there can. */
  errorOf({ id, tenant }: EndpointName): ApiError | undefined {
    if (tenant !== '' && !this.options.isTenant(tenant)) return unknownTenant(tenant)
    const error = endpointIdError(id, this.namespaceOf(tenant))
    return error === undefined ? undefined : new ApiError(400, error)
  }

  private namespaceOf(tenantId: string): string {
    return this.options.tenantNamespaces ? tenantId : ''
  }
}
