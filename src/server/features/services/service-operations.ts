import { X509Certificate } from 'node:crypto'
import { ROOT_CAS_CHARACTERS_MAX } from '../../../protocol/network-header.ts'
import { parseTarget, parseTargetName, TARGET_FORMS } from '../../../protocol/target.ts'
import { asRouteKey } from '../../../cluster/route-key.ts'
import { isHostHeader } from '../../../net/http/head-rewrite.ts'
import { formatHostPort } from '../../../std/host-port.ts'
import {
  ENDPOINT_PARAMETERS,
  endpointError,
  type EndpointName,
  pageCursor,
  pageLimit,
  WRITTEN,
} from '../../admin/api/members.ts'
import { ApiError, olderNodeError, operation } from '../../admin/api/operation.ts'
import {
  flag,
  list,
  mayBeEmpty,
  type MembersOf,
  nonEmpty,
  object,
  optional,
  text,
  time,
  timeText,
  type ValueOf,
  word,
} from '../../admin/api/schema.ts'
import { pageOf } from '../../rpc/page.ts'
import type { LiveRecord } from '../../records/record-kind.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'
import type { NodeServices } from '../feature.ts'
import {
  hostOf,
  HTTPS_MARK,
  needsHttp,
  protocolOf,
  SERVICE,
  type Service,
  viaOf,
} from './service-record.ts'
import type { ServiceState, ServiceStates } from './service-states.ts'
import type { ServiceUpstreams } from './service-upstreams.ts'

/**
 * The maximum number of services per network. Each adds a gossip key on every node that has a
 * tunnel for the network.
 */
const PER_NETWORK_MAX = 1_000

/**
 * How many times to attempt a creation when the compare-and-set conflicts but no service was
 * created.
 */
const CREATE_TRIES = 3

export interface ServiceSource {
  readonly node: Pick<NodeServices, 'records' | 'tenants' | 'table'>
  readonly upstreams: ServiceUpstreams
  readonly states: ServiceStates
}

const SETTINGS = {
  via: nonEmpty(text('The endpoint of a network agent, in the same tenant.', { maxLength: 255 })),
  target: nonEmpty(text('The host and port that the agent connects to.', { maxLength: 300 })),
  protocol: word("The target's protocol. A `tcp` service does not accept HTTP requests.", ['http', 'https', 'tcp']),
  host: optional(
    nonEmpty(
      text(
        "The `Host` header sent to the target: `preserve` (the client's; the default for " +
          '`http`), `rewrite` (`server_name` or the target; the default for `https`), or a ' +
          'literal host.',
        { maxLength: 300 },
      ),
    ),
  ),
  server_name: optional(
    nonEmpty(
      text("For `https`: the name to verify the certificate against. Defaults to the target's host.", {
        maxLength: 254,
      }),
    ),
  ),
  root_cas: optional(
    nonEmpty(
      text("For `https`: the CA certificates to trust, as PEM, instead of the agent's trust store.", {
        maxLength: ROOT_CAS_CHARACTERS_MAX,
      }),
    ),
  ),
  insecure_skip_verify: optional(flag('For `https`: accept any certificate.')),
}

type Settings = MembersOf<typeof SETTINGS>

const service = object('Service', "An endpoint that forwards to a target in an agent's network.", {
  id: text('The endpoint ID.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  ...SETTINGS,
  state: word("Whether any of the network's agents can reach the target.", ['online', 'offline']),
  cause: optional(text('Why the service is offline, or why one of several agents is failing. Omitted otherwise.')),
  since: time('When the service was created or last changed.'),
})

export type ServiceDocument = ValueOf<typeof service>

const written = object('ServiceWritten', 'The result of changing a network service.', {
  id: text('The ID of the network service.'),
  ...WRITTEN,
})

const listServices = operation({
  id: 'listServices',
  method: 'GET',
  path: '/services',
  scope: 'read',
  summary: 'Lists the network services, sorted by name.',
  description: 'Agents probe any target whose state they do not know from recent traffic.',
  query: {
    id: optional(nonEmpty(text('Only services with this name.'))),
    via: optional(mayBeEmpty(text('Only services in this network.'))),
    tenant: optional(mayBeEmpty(text('Only services of this tenant.'))),
    limit: pageLimit,
    cursor: pageCursor,
  },
  response: object('Services', 'A page of network services.', {
    services: list('The network services.', service),
    next: optional(text('The `cursor` for the next page. Omitted on the last page.')),
  }),
  respond: async (source: ServiceSource, { query: { id, via, tenant, ...page } }) => {
    const matching = source.node.records.list(SERVICE).filter(({ key, value }) => {
      if (via !== undefined && viaOf(value) !== via) return false
      const { tenantId, endpointId } = splitRouteKey(asRouteKey(key))
      return (tenant ?? tenantId) === tenantId && (id ?? endpointId) === endpointId
    })
    const { items, next } = pageOf(matching, { ...page, keyOf: ({ key }) => [0, key] })
    const stateOf = await source.states.of(items.map(({ key }) => asRouteKey(key)))
    const services = items.map((record) => documentOf(record, stateOf(asRouteKey(record.key))))
    return { services, next }
  },
})

const createService = operation({
  id: 'createService',
  method: 'POST',
  path: '/services',
  scope: 'write',
  summary: "Exposes a target in an agent's network as an endpoint, on all nodes.",
  description:
    'The agent does not have to be connected, but must allow the target. A name already used ' +
      'by a network service or a connected listener is rejected with 409, as are later ' +
      'listeners for that name.',
  query: ENDPOINT_PARAMETERS.query,
  body: object('NewService', 'A network service.', {
    id: nonEmpty(ENDPOINT_PARAMETERS.params.id),
    ...SETTINGS,
  }),
  auditFields: ({ id, via, target }) => ({ 'endpoint-id': id, via, target }),
  response: written,
  respond: async (source: ServiceSource, { query: { tenant }, body: { id, ...settings } }) => {
    const { records, tenants } = source.node
    const routeKey = tenants.routeKeyOf(tenant, id)
    const exists = new ApiError(409, `the service ${JSON.stringify(id)} exists`)
    if (records.get(SERVICE, routeKey) !== undefined) return exists
    const value = checked(source, { id, tenant }, settings)
    if (value instanceof ApiError) return value
    for (let tries = 0; tries < CREATE_TRIES; tries++) {
      const held = await records.readForSwap(SERVICE, routeKey)
      if (held.value !== undefined) return exists
      const result = await held.swap({ value })
      if (result !== undefined) return { id, ...result }
    }
    return new ApiError(409, `another request is writing the service ${JSON.stringify(id)}`)
  },
})

const putService = operation({
  id: 'putService',
  method: 'PUT',
  path: '/services/{id}',
  scope: 'write',
  summary: 'Creates or replaces a network service.',
  description: "If `via` or `target` changes, the service's open connections are closed.",
  ...ENDPOINT_PARAMETERS,
  body: object('ServiceSettings', 'The target of a network service and how to connect to it.', SETTINGS),
  auditFields: ({ via, target }) => ({ via, target }),
  response: written,
  respond: async (source: ServiceSource, { params: { id }, query: { tenant }, body }) => {
    const { records, tenants } = source.node
    const value = checked(source, { id, tenant }, body)
    if (value instanceof ApiError) return value
    return { id, ...(await records.put(SERVICE, tenants.routeKeyOf(tenant, id), value)) }
  },
})

const deleteService = operation({
  id: 'deleteService',
  method: 'DELETE',
  path: '/services/{id}',
  scope: 'write',
  summary: 'Deletes a network service.',
  description: "The service's open connections are closed.",
  ...ENDPOINT_PARAMETERS,
  response: written,
  respond: async ({ node }: ServiceSource, { params: { id }, query: { tenant } }) => {
    const { records, tenants } = node
    const routeKey = tenants.routeKeyOf(tenant, id)
    if (records.get(SERVICE, routeKey) !== undefined) {
      return { id, ...(await records.delete(SERVICE, routeKey)) }
    }
    const advice = 'GET /api/v1/services lists all'
    return new ApiError(404, `there is no service ${JSON.stringify(id)}; ${advice}`)
  },
})

export const SERVICE_OPERATIONS = [listServices, createService, putService, deleteService]

/** Validates the settings against the cluster's state, and returns the record or an error. */
function checked(
  { node: { records, tenants, table }, upstreams }: ServiceSource,
  { id, tenant }: EndpointName,
  settings: Settings,
): Service | ApiError {
  const { via } = settings
  const error = endpointError(tenants, tenant, id) ?? endpointError(tenants, tenant, via)
  if (error !== undefined) return error
  const value = serviceOf(settings)
  if (typeof value === 'string') return new ApiError(400, value)
  const [routeKey, network] = [tenants.routeKeyOf(tenant, id), tenants.routeKeyOf(tenant, via)]
  if (via === id || records.get(SERVICE, network) !== undefined) {
    return new ApiError(400, 'via must be the endpoint of a network agent, not a service')
  }
  const hasListener = !table.networkOf.has(routeKey) && table.servedBy(routeKey).length > 0
  if (hasListener || upstreams.countOf(routeKey) > 0) {
    return new ApiError(409, `${JSON.stringify(id)} is the endpoint of a listener`)
  }
  if (table.networkOf.get(routeKey) !== network && upstreams.countOf(network) >= PER_NETWORK_MAX) {
    return new ApiError(409, `a network has at most ${PER_NETWORK_MAX} services`)
  }
  // An older node would ignore `host`, and would treat an https service as offline.
  const older = needsHttp(value) ? olderNodeError(table, 'services', 'https and host') : undefined
  return older ?? value
}

/** Converts the settings to a record, or returns a validation error message. */
function serviceOf(settings: Settings): Service | string {
  const { via, protocol, host, server_name: name, root_cas: pem } = settings
  const skips = settings.insecure_skip_verify === true
  const target = parseTarget(settings.target)
  if (target === undefined) return `target must be ${TARGET_FORMS}`
  if (protocol !== 'https' && (name !== undefined || pem !== undefined || skips)) {
    return 'server_name, root_cas and insecure_skip_verify are for the protocol https'
  }
  if (host !== undefined && protocol === 'tcp') return 'host is for the protocols http and https'
  if (host !== undefined && !isHostHeader(host)) {
    return 'host must be preserve, rewrite, or a host such as app.internal:8080'
  }
  if (skips && pem !== undefined) return 'root_cas have no effect with insecure_skip_verify'
  const serverName = name && parseTargetName(name)
  if (name !== undefined && serverName === undefined) return 'server_name must be a host name'
  const rootCas = pem && certificatesOf(pem)
  if (pem !== undefined && rootCas === undefined) {
    return 'root_cas must be certificates as PEM, and nothing else'
  }
  return {
    via: protocol === 'https' ? via + HTTPS_MARK : via,
    target: formatHostPort(target),
    protocol,
    ...(host !== undefined && { host }),
    ...(serverName !== undefined && { serverName }),
    ...(rootCas !== undefined && { rootCas }),
    ...(skips && { insecureSkipVerify: true }),
    sinceMs: Date.now(),
  }
}

/**
 * Normalizes PEM certificates. Returns undefined if any block is not a certificate, since a private
 * key would be visible to every API reader.
 */
function certificatesOf(pem: string): string | undefined {
  const blocks = pem.split(/(?=-----BEGIN )/).filter((part) => part.startsWith('-----BEGIN '))
  try {
    return blocks.map((block) => new X509Certificate(block).toString()).join('') || undefined
  } catch {
    return undefined
  }
}

function documentOf({ key, value }: LiveRecord<Service>, state: ServiceState): ServiceDocument {
  const routeKey = asRouteKey(key)
  const { endpointId, tenantId } = splitRouteKey(routeKey)
  return {
    id: endpointId,
    tenant_id: tenantId,
    via: viaOf(value),
    target: value.target,
    protocol: protocolOf(value),
    host: protocolOf(value) === 'tcp' ? undefined : hostOf(value),
    server_name: value.serverName,
    root_cas: value.rootCas,
    insecure_skip_verify: value.insecureSkipVerify,
    ...state,
    since: timeText(value.sinceMs),
  }
}
