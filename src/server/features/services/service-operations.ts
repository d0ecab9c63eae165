import { X509Certificate } from 'node:crypto'
import { ROOT_CAS_CHARACTERS_MAX } from '#core/protocol/network-header.ts'
import { parseTarget, parseTargetName, TARGET_FORMAT_HINT } from '#core/protocol/target.ts'
import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import { isHostHeader } from '#io/net/http/head-rewrite.ts'
import { formatHostPort } from '#std/host-port.ts'
import {
  ENDPOINT_PARAMETERS,
  validateEndpoint,
  validateNewName,
  type EndpointName,
  pageCursorSchema,
  pageLimitSchema,
  withWarning,
  WRITE_RESULT_PROPERTIES,
} from '../../admin/api/property-schemas.ts'
import { checkTenantQuota, type TenantBinding } from '../../admin/api/scoped-access.ts'
import { ApiError, invalidRequestError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  flag,
  list,
  mayBeEmpty,
  type InferProperties,
  nonEmpty,
  object,
  optional,
  text,
  time,
  formatTimestamp,
  type InferValue,
  stringEnum,
} from '../../admin/api/schema.ts'
import { paginate } from '../../cluster/rpc/page.ts'
import type { LiveRecord } from '../../state/records/record-kind.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import type { NodeServices, PrimaryServices } from '../feature.ts'
import { findMissingTenantWarning } from './missing-tenant-warning.ts'
import {
  getHostSetting,
  HTTPS_MARKER,
  getProtocol,
  SERVICE,
  type Service,
  getNetworkId,
} from './service-record.ts'
import type { ServiceState, ServiceStates } from './service-states.ts'
import type { ServiceUpstreams } from './service-upstreams.ts'
import { isReservedName } from '#std/reserved-name.ts'

/**
 * The maximum number of services per network. Each adds a gossip key on every node that has a
 * tunnel for the network.
 */
const SERVICES_PER_NETWORK_MAX = 1_000

/** The maximum number of compare-and-set attempts when creating a service. */
const CREATE_ATTEMPTS_MAX = 3

export interface ServiceContext {
  readonly node: Pick<NodeServices, 'records' | 'tenants' | 'table' | 'accessRules'>
  readonly upstreams: ServiceUpstreams
  readonly states: ServiceStates
  readonly primary: Pick<PrimaryServices, 'features'> | undefined
}

const SETTING_PROPERTIES = {
  via: nonEmpty(
    text(
      'The endpoint ID of the agent network that contains the target. It must belong to the ' +
        'same tenant as the service.',
      { maxLength: 255 },
    ),
  ),
  target: nonEmpty(text('The host and port that the agent connects to.', { maxLength: 300 })),
  protocol: stringEnum("The target's protocol. A `tcp` service does not accept HTTP requests.", [
    'http',
    'https',
    'tcp',
  ]),
  host: optional(
    nonEmpty(
      text(
        "The `Host` header to send to the target. `preserve` sends the client's header, and " +
          'is the default for `http`. `rewrite` sends `server_name` or, if that is unset, the ' +
          "target's address; it is the default for `https`. Any other value is sent as is.",
        { maxLength: 300 },
      ),
    ),
  ),
  server_name: optional(
    nonEmpty(
      text(
        "For `https`: the name to verify the certificate against. Defaults to the target's host.",
        {
          maxLength: 254,
        },
      ),
    ),
  ),
  root_cas: optional(
    nonEmpty(
      text(
        "For `https`: PEM-encoded CA certificates to trust instead of the agent's trust store.",
        {
          maxLength: ROOT_CAS_CHARACTERS_MAX,
        },
      ),
    ),
  ),
  insecure_skip_verify: optional(flag('For `https`: accept any certificate.')),
}

type ServiceSettings = InferProperties<typeof SETTING_PROPERTIES>

const serviceSchema = object(
  'Service',
  "An endpoint that forwards to a target in an agent's network.",
  {
    id: text('The endpoint ID.'),
    tenant_id: text("The endpoint's tenant; empty if it has none."),
    ...SETTING_PROPERTIES,
    state: stringEnum("Whether any of the network's agents can reach the target.", [
      'online',
      'offline',
    ]),
    cause: optional(
      text(
        'Why the service is offline. If the service is online but one of its agents is ' +
          "failing, that agent's error. Omitted if nothing is failing.",
      ),
    ),
    since: time('When the service was created or last changed.'),
  },
)

export type ServiceDocument = InferValue<typeof serviceSchema>

const writeResultSchema = object('ServiceWritten', 'The result of changing a network service.', {
  id: text('The ID of the network service.'),
  ...WRITE_RESULT_PROPERTIES,
})

const listServices = operation({
  id: 'listServices',
  method: 'GET',
  path: '/services',
  scope: 'read',
  resource: 'service',
  confinedBy: 'query',
  summary: 'Lists the network services, sorted by name.',
  description:
    'If recent traffic does not show whether a target is reachable, the agents probe it. A ' +
    'reachable TCP target stays online until a client fails to connect.',
  query: {
    id: optional(nonEmpty(text('Only services with this name.'))),
    via: optional(mayBeEmpty(text('Only services in this network.'))),
    tenant: optional(mayBeEmpty(text('Only services of this tenant.'))),
    limit: pageLimitSchema,
    cursor: pageCursorSchema,
  },
  response: object('Services', 'A page of network services.', {
    services: list('The network services.', serviceSchema),
    next: optional(text('The `cursor` for the next page. Omitted on the last page.')),
  }),
  respond: async (context: ServiceContext, { query: { id, via, tenant, ...page } }) => {
    const matchingRecords = context.node.records.list(SERVICE).filter(({ key, value }) => {
      if (via !== undefined && getNetworkId(value) !== via) return false
      const { tenantId, endpointId } = splitRouteKey(asRouteKey(key))
      return (tenant ?? tenantId) === tenantId && (id ?? endpointId) === endpointId
    })
    const { items, next } = paginate(matchingRecords, { ...page, getKey: ({ key }) => [0, key] })
    const getState = await context.states.probe(items.map(({ key }) => asRouteKey(key)))
    const services = items.map((record) =>
      toServiceDocument(record, getState(asRouteKey(record.key))),
    )
    return { services, next }
  },
})

const createService = operation({
  id: 'createService',
  method: 'POST',
  path: '/services',
  scope: 'write',
  resource: 'service',
  confinedBy: 'query',
  summary: "Creates an endpoint on all nodes that forwards to a host in an agent's network.",
  description:
    'The agent does not have to be connected, but its allowlist must permit the target. ' +
    'Returns 409 if the name is already used by another network service, a connected ' +
    'listener or an enrolled agent. ' +
    'Once the service exists, listeners cannot register under its name.',
  query: ENDPOINT_PARAMETERS.query,
  body: object('NewService', 'A network service.', {
    id: nonEmpty(ENDPOINT_PARAMETERS.params.id),
    ...SETTING_PROPERTIES,
  }),
  auditFields: ({ id, via, target }) => ({ 'endpoint-id': id, via, target }),
  response: writeResultSchema,
  respond: async (
    context: ServiceContext,
    { query: { tenant }, body: { id, ...settings }, ...caller },
  ) => {
    const { records, tenants } = context.node
    const routeKey = tenants.toRouteKey(tenant, id)
    const existsError = new ApiError(
      'already-exists',
      `the service ${JSON.stringify(id)} already exists`,
    )
    if (records.get(SERVICE, routeKey) !== undefined) return existsError
    const value = await validateService(context, { id, tenant }, settings, caller)
    if (value instanceof ApiError) return value
    const warning = findMissingTenantWarning(context.node, tenant, settings.via)
    for (let attempt = 0; attempt < CREATE_ATTEMPTS_MAX; attempt++) {
      const currentRecord = await records.beginCompareAndSet(SERVICE, routeKey)
      if (currentRecord.value !== undefined) return existsError
      const result = await currentRecord.swap({ value })
      if (result !== undefined) return { id, ...withWarning(result, warning) }
    }
    return new ApiError(
      'concurrent-change',
      `another request changed the service ${JSON.stringify(id)} at the same time; try again`,
    )
  },
})

const putService = operation({
  id: 'putService',
  method: 'PUT',
  path: '/services/{id}',
  scope: 'write',
  resource: 'service',
  confinedBy: 'query',
  summary: 'Creates or replaces a network service.',
  description: "If `via` or `target` changes, the service's open connections are closed.",
  ...ENDPOINT_PARAMETERS,
  body: object(
    'ServiceSettings',
    'The target of a network service and how to connect to it.',
    SETTING_PROPERTIES,
  ),
  auditFields: ({ via, target }) => ({ via, target }),
  response: writeResultSchema,
  respond: async (
    context: ServiceContext,
    { params: { id }, query: { tenant }, body, ...caller },
  ) => {
    const { records, tenants } = context.node
    const value = await validateService(context, { id, tenant }, body, caller)
    if (value instanceof ApiError) return value
    const result = await records.put(SERVICE, tenants.toRouteKey(tenant, id), value)
    return { id, ...withWarning(result, findMissingTenantWarning(context.node, tenant, body.via)) }
  },
})

const deleteService = operation({
  id: 'deleteService',
  method: 'DELETE',
  path: '/services/{id}',
  scope: 'write',
  resource: 'service',
  confinedBy: 'query',
  summary: 'Deletes a network service.',
  description: "The service's open connections are closed.",
  ...ENDPOINT_PARAMETERS,
  response: writeResultSchema,
  respond: async ({ node }: ServiceContext, { params: { id }, query: { tenant } }) => {
    const { records, tenants } = node
    const routeKey = tenants.toRouteKey(tenant, id)
    if (records.get(SERVICE, routeKey) !== undefined) {
      return { id, ...(await records.delete(SERVICE, routeKey)) }
    }
    return new ApiError('not-found', `there is no service ${JSON.stringify(id)}`)
  },
})

export const SERVICE_OPERATIONS = [listServices, createService, putService, deleteService]

/** Validates the settings against the cluster's state, and returns the record or an error. */
async function validateService(
  context: ServiceContext,
  { id, tenant }: EndpointName,
  settings: ServiceSettings,
  caller: TenantBinding,
): Promise<Service | ApiError> {
  const { node, upstreams } = context
  const { records, tenants, table, accessRules } = node
  const { via } = settings
  const error = validateEndpoint(tenants, tenant, id) ?? validateEndpoint(tenants, tenant, via)
  if (error !== undefined) return error
  const value = parseService(settings)
  if (value instanceof ApiError) return value
  const [routeKey, network] = [tenants.toRouteKey(tenant, id), tenants.toRouteKey(tenant, via)]
  const nameError = records.has(SERVICE, routeKey)
    ? undefined
    : await checkNewName(context, routeKey)
  if (nameError !== undefined) return nameError
  const quotaError = checkTenantQuota(caller, 'services', () =>
    records.list(SERVICE).map(({ key }) => splitRouteKey(asRouteKey(key)).tenantId),
  )
  if (quotaError !== undefined && !records.has(SERVICE, routeKey)) return quotaError
  if (via === id || records.get(SERVICE, network) !== undefined) {
    return new ApiError(
      'invalid-request',
      'via must be the endpoint of a network agent, not a service',
    )
  }
  if (accessRules.sharingRule !== undefined && routeKey === id && isReservedName(id)) {
    return new ApiError(
      'conflict',
      `the name ${JSON.stringify(id)} is reserved for a user's shares, because ` +
        'sharing.enabled is set; choose another name',
    )
  }
  const hasListener =
    !table.networkByService.has(routeKey) && table.getServingNodes(routeKey).length > 0
  if (hasListener || upstreams.countServices(routeKey) > 0) {
    return new ApiError(
      'already-exists',
      `an agent already listens on the endpoint ${JSON.stringify(id)}; choose another name`,
    )
  }
  if (
    table.networkByService.get(routeKey) !== network &&
    upstreams.countServices(network) >= SERVICES_PER_NETWORK_MAX
  ) {
    return new ApiError(
      'limit-reached',
      `a network has at most ${SERVICES_PER_NETWORK_MAX} services`,
    )
  }
  return value
}

/** A service must not take an offline agent's endpoint, or the agent could not return. */
async function checkNewName(
  { primary }: ServiceContext,
  routeKey: RouteKey,
): Promise<ApiError | undefined> {
  const { endpointId: id } = splitRouteKey(routeKey)
  const owner = await primary?.features.findEnrolledOwner?.(routeKey)
  if (owner === undefined) return validateNewName(id)
  return new ApiError(
    'already-exists',
    `the endpoint ${JSON.stringify(id)} belongs to the enrolled device ${owner}; choose another ` +
      'name, or first remove the endpoint with "piko device update --listen"',
  )
}

/** Converts the settings to a record, or returns a validation error. */
function parseService(settings: ServiceSettings): Service | ApiError {
  const { via, protocol, host, server_name: name, root_cas: pem } = settings
  const skipVerify = settings.insecure_skip_verify === true
  const target = parseTarget(settings.target)
  if (target === undefined) return invalidRequestError(`target must be ${TARGET_FORMAT_HINT}`)
  if (protocol !== 'https' && (name !== undefined || pem !== undefined || skipVerify)) {
    return invalidRequestError(
      'server_name, root_cas and insecure_skip_verify can be set only with the protocol https',
    )
  }
  if (host !== undefined && protocol === 'tcp') {
    const message = 'host can be set only with the protocols http and https'
    return invalidRequestError(message)
  }
  if (host !== undefined && !isHostHeader(host)) {
    return invalidRequestError(
      'host must be preserve, rewrite, or a host such as app.internal:8080',
    )
  }
  if (skipVerify && pem !== undefined)
    return invalidRequestError('root_cas have no effect with insecure_skip_verify')
  const serverName = name && parseTargetName(name)
  if (name !== undefined && serverName === undefined)
    return invalidRequestError('server_name must be a host name')
  const rootCas = pem && normalizeCertificates(pem)
  if (pem !== undefined && rootCas === undefined) {
    return invalidRequestError('root_cas must be certificates as PEM, and nothing else')
  }
  return {
    via: protocol === 'https' ? via + HTTPS_MARKER : via,
    target: formatHostPort(target),
    protocol,
    ...(host !== undefined && { host }),
    ...(serverName !== undefined && { serverName }),
    ...(rootCas !== undefined && { rootCas }),
    ...(skipVerify && { insecureSkipVerify: true }),
    sinceMs: Date.now(),
  }
}

/**
 * Normalizes PEM certificates. Returns undefined if any block is not a certificate, so that a
 * private key pasted by mistake is never exposed through the API.
 */
function normalizeCertificates(pem: string): string | undefined {
  const blocks = pem.split(/(?=-----BEGIN )/).filter((part) => part.startsWith('-----BEGIN '))
  try {
    return blocks.map((block) => new X509Certificate(block).toString()).join('') || undefined
  } catch {
    return undefined
  }
}

function toServiceDocument(
  { key, value }: LiveRecord<Service>,
  state: ServiceState,
): ServiceDocument {
  const routeKey = asRouteKey(key)
  const { endpointId, tenantId } = splitRouteKey(routeKey)
  return {
    id: endpointId,
    tenant_id: tenantId,
    via: getNetworkId(value),
    target: value.target,
    protocol: getProtocol(value),
    host: getProtocol(value) === 'tcp' ? undefined : getHostSetting(value),
    server_name: value.serverName,
    root_cas: value.rootCas,
    insecure_skip_verify: value.insecureSkipVerify,
    ...state,
    since: formatTimestamp(value.sinceMs),
  }
}
