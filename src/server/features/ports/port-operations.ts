import { ambiguousRangeWarnings } from '#io/net/limits/ambiguous-ranges.ts'
import { isIpOrCidr } from '#io/net/limits/cidr-set.ts'
import { DAY_MS, parseDuration } from '#std/duration.ts'
import { isHostLabel } from '#std/host-label.ts'
import { parseHostPort } from '#std/host-port.ts'
import { limitsAddresses } from '../../ingress/access/rules/rule-problems.ts'
import { diagnosePort } from '../../ingress/access/diagnose-port.ts'
import type { TcpPort } from '../../ingress/access/tcp-port.ts'
import {
  ENDPOINT_PARAMETERS,
  validateEndpoint,
  WRITE_RESULT_PROPERTIES,
} from '../../admin/api/property-schemas.ts'
import { ApiError, invalidDurationError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  text,
  time,
  formatTimestamp,
  type InferValue,
  stringEnum,
} from '../../admin/api/schema.ts'
import { checkTenantQuota, canAccessTenant } from '../../admin/api/scoped-access.ts'
import type { ProxyConfig } from '../../proxy/settings.ts'
import { parsePortRange, TCP_PORTS_MAX } from '../../proxy/tcp-port-settings.ts'
import type { ListedPort, TcpPorts } from '../../proxy/tcp-ports.ts'
import type { WriteResult } from '../../state/records/record-backend.ts'
import type { NodeServices } from '../feature.ts'
import { PORT } from './port-record.ts'
import { findStrictModeRefusal, findStrictModeWarning } from './strict-mode.ts'

/**
 * The cooldown before a closed port's number is reused, since its old clients may still reconnect.
 */
export const COOLDOWN_MS = 3_600_000

const DURATION_MAX_MS = 366 * DAY_MS
const CIDRS_MAX = 100

/**
 * The maximum number of allocation attempts, in case concurrent requests pick the same port number.
 */
const ALLOCATION_ATTEMPTS_MAX = 8

interface PortContext {
  readonly node: NodeServices
  readonly settings: () => ProxyConfig
}

const ADDRESS_PROPERTIES = {
  host: text(
    'The host that clients connect to. It is taken from `proxy.public_url` if that is set, ' +
      "and is otherwise this node's address.",
  ),
  port: integer('The port number.'),
  until: optional(
    time('When the port is closed automatically. Omitted if the port does not expire.'),
  ),
}

const portSchema = object('TcpPort', 'A TCP port that forwards to an endpoint.', {
  ...ADDRESS_PROPERTIES,
  endpoint_id: text('The endpoint ID.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  source: stringEnum(
    "`file`: configured in this node's `proxy.tcp_ports`. `api`: opened through the API.",
    ['file', 'api'],
  ),
  networks: list(
    'The client IP allowlist. Clients on this list may connect without a token.',
    text('An IP address or a CIDR range.'),
  ),
  public: flag('Whether anyone may connect without a token.'),
  cause: optional(
    text('Why the port does not accept connections on this node. Omitted if it does.'),
  ),
})

export type PortDocument = InferValue<typeof portSchema>

const listPorts = operation({
  id: 'listPorts',
  method: 'GET',
  path: '/ports',
  scope: 'read',
  resource: 'port',
  confinedBy: 'query',
  summary: 'Lists the TCP ports, sorted by number.',
  query: {
    endpoint: optional(mayBeEmpty(text('Only ports of this endpoint.'))),
    tenant: optional(mayBeEmpty(text('Only ports of this tenant.'))),
  },
  response: object('TcpPorts', 'The TCP ports.', { ports: list('The ports.', portSchema) }),
  respond: (context: PortContext, { query: { endpoint, tenant } }) => ({
    ports: context.node.proxy.tcpPorts
      .list()
      .filter(({ port }) => (endpoint ?? port.endpointId) === port.endpointId)
      .filter(({ port }) => (tenant ?? port.tenantId) === port.tenantId)
      .map((portEntry) => toPortDocument(context, portEntry)),
  }),
})

const openPort = operation({
  id: 'openPort',
  method: 'POST',
  path: '/endpoints/{id}/ports',
  scope: 'write',
  resource: 'port',
  confinedBy: 'query',
  summary: 'Opens a port from `proxy.tcp_port_range` for an endpoint, on all nodes.',
  description:
    'TCP clients cannot send a token. If the endpoint requires a token, set either ' +
    '`networks` (a client IP allowlist) or `public`. Returns 409 if a port cannot be opened ' +
    'for the endpoint.',
  ...ENDPOINT_PARAMETERS,
  body: object('NewTcpPort', 'Who may use the port, and for how long.', {
    for: optional(
      nonEmpty(
        text(
          'How long the port stays open, such as `1h`; at most a year. By default the port ' +
            'does not expire.',
        ),
      ),
    ),
    networks: optional(
      nonEmpty(list('The client IP allowlist.', nonEmpty(text('An IP address or a CIDR range.')))),
    ),
    public: optional(flag('Allow anyone to connect.')),
  }),
  auditFields: (body) => ({
    duration: body.for ?? 'unlimited',
    networks: body.public === true ? 'public' : (body.networks ?? []).join(','),
  }),
  response: object('TcpPortOpened', 'The port is open.', {
    ...ADDRESS_PROPERTIES,
    ...WRITE_RESULT_PROPERTIES,
  }),
  respond: async (context: PortContext, { params: { id }, query: { tenant }, body, ...caller }) => {
    const { records, tenants, events, proxy } = context.node
    const { networks = [], public: isPublic = false } = body
    const durationMs = body.for === undefined ? undefined : (parseDuration(body.for) ?? 0)
    const validationError = validatePortRequest(durationMs, { networks, isPublic })
    if (validationError !== undefined) return validationError
    const error =
      validateEndpoint(tenants, tenant, id) ??
      checkTenantQuota(caller, 'ports', () =>
        proxy.tcpPorts.list().map(({ port }) => port.tenantId),
      )
    if (error !== undefined) return error
    const incarnation = tenants.getIncarnation(tenant)
    const requestedPort = { endpointId: id, tenantId: tenant, incarnation, networks, isPublic }
    const cause =
      diagnosePort(context.node, requestedPort) ??
      findStrictModeRefusal(context.node, requestedPort)
    if (cause !== undefined) return new ApiError('conflict', cause)
    const bypass = findPublicRule(context.node, requestedPort)
    if (bypass !== undefined) return bypass
    // Use a time that is never ahead of the cluster's time, so that a fast local clock can neither
    // extend the port's lifetime nor shorten a cooldown.
    const nowMs = await records.getTrustedTimeMs()
    const port = { ...requestedPort, untilMs: durationMs && Math.ceil(nowMs + durationMs) }
    const allocation = await allocatePort(context, port, nowMs)
    if (allocation instanceof ApiError) return allocation
    const { number, writeResult } = allocation
    const address = toPortAddress(context, port, number)
    const data = { port: number, networks, public: isPublic, until: address.until }
    events.emit({ type: 'port.opened', subject: id, tenantId: tenant, data })
    await proxy.tcpPorts.waitUntilBound()
    const failure = proxy.tcpPorts.list().find((portEntry) => portEntry.number === number)?.failure
    const mismatch = findCaseMismatch(context.node, port)
    const warnings = [
      ...(writeResult.warnings ?? []),
      failure ?? [],
      mismatch ?? [],
      findStrictModeWarning(context.node, port) ?? [],
      ambiguousRangeWarnings('"networks"', networks),
    ].flat()
    return { ...address, ...writeResult, ...(warnings.length > 0 && { warnings }) }
  },
})

const closePort = operation({
  id: 'closePort',
  method: 'DELETE',
  path: '/ports/{port}',
  scope: 'write',
  resource: 'port',
  confinedBy: 'handler',
  summary: 'Closes a port that was opened from `proxy.tcp_port_range`.',
  description:
    "The port's connections are closed within 2 s. The port number is not reused for an hour.",
  params: { port: text('The port number.', { maxLength: 5 }) },
  response: object('TcpPortClosed', 'The port is closed.', WRITE_RESULT_PROPERTIES),
  respond: async ({ node: { records } }: PortContext, request) => {
    const { port } = request.params
    const tenantId = records.get(PORT, port)?.value.tenantId ?? ''
    // Also delete a port that has expired on this node, since a node with a slower clock may still
    // have the port open.
    if (records.has(PORT, port) && canAccessTenant(request, tenantId))
      return records.delete(PORT, port)
    return new ApiError(
      'not-found',
      `no port ${JSON.stringify(port)} of proxy.tcp_port_range is open`,
    )
  },
})

export const PORT_OPERATIONS = [listPorts, openPort, closePort]

/**
 * Reports a port whose endpoint is offline while one that differs only in case is online. The port
 * never falls back to that endpoint, which would exempt it from its token requirement.
 */
export function findCaseMismatch(
  { tenants, table }: NodeServices,
  { tenantId, endpointId }: TcpPort,
): string | undefined {
  const isOnline = (id: string): boolean =>
    table.getServingNodes(tenants.toRouteKey(tenantId, id)).length > 0
  if (isOnline(endpointId)) return undefined
  const prefix = tenants.toRouteKey(tenantId, endpointId).slice(0, -endpointId.length)
  const variant = table.findCaseVariants(prefix, endpointId).find(isOnline)
  if (variant === undefined) return undefined
  const [wanted, online] = [JSON.stringify(endpointId), JSON.stringify(variant)]
  return `endpoint IDs are case-sensitive: ${wanted} is offline, but ${online} is online`
}

/** Refuses an allowlist that clients could get around, because a rule makes the endpoint public. */
function findPublicRule({ accessRules, tenants, config }: NodeServices, port: TcpPort) {
  if (!limitsAddresses(port.networks) || config.proxy.tls.clientCas !== '') return undefined
  const [rule] = accessRules.get(tenants.toRouteKey(port.tenantId, port.endpointId))
  if (rule?.allow.includes('public') !== true || limitsAddresses(rule.networks)) return undefined
  return new ApiError(
    'conflict',
    `anyone can reach ${JSON.stringify(port.endpointId)} through the proxy port, because a rule ` +
      'makes it public, so the allowlist would not protect it; give the endpoint a rule with the ' +
      'same --networks (see "piko rule list"), or open the port with --public',
  )
}

function validatePortRequest(
  durationMs: number | undefined,
  { networks, isPublic }: Pick<TcpPort, 'networks' | 'isPublic'>,
): ApiError | undefined {
  if (durationMs !== undefined && (durationMs < 1 || durationMs > DURATION_MAX_MS)) {
    return invalidDurationError('for', 'from 1ms to a year')
  }
  if (networks.length > CIDRS_MAX)
    return new ApiError('invalid-request', `a port has at most ${CIDRS_MAX} networks`)
  const invalidCidr = networks.find((cidr) => !isIpOrCidr(cidr))
  if (invalidCidr !== undefined) {
    const prefix = `networks: ${JSON.stringify(invalidCidr)} is not an`
    return new ApiError('invalid-request', `${prefix} IP address or CIDR range`)
  }
  if (!isPublic || networks.length === 0) return undefined
  const message =
    '"public" and "networks" cannot be combined, because a public port admits everyone'
  return new ApiError('invalid-request', message)
}

/**
 * Allocates the least recently used port number and writes its record. Even with a wrong clock, a
 * recently used number is reused only as a last resort.
 */
async function allocatePort(
  { node: { records, proxy }, settings }: PortContext,
  port: TcpPort,
  nowMs: number,
): Promise<{ number: number; writeResult: WriteResult } | ApiError> {
  const range = parsePortRange(settings().tcpPortRange)
  if (range === undefined)
    return new ApiError(
      'not-configured',
      'opening ports needs proxy.tcp_port_range, which is not set on this node',
    )
  const getClosedAtMs = (number: number): number => {
    const existingPort = records.get(PORT, String(number))?.value
    return existingPort
      ? (existingPort.untilMs ?? Infinity)
      : (records.getDeletedAtMs(PORT, String(number)) ?? 0)
  }
  const hasCooledDown = (number: number): boolean => getClosedAtMs(number) + COOLDOWN_MS <= nowMs
  const portNumbers = Array.from(
    { length: range.last - range.first + 1 },
    (_, i) => range.first + i,
  )
  for (let attempt = 0; attempt < ALLOCATION_ATTEMPTS_MAX; attempt++) {
    if (proxy.tcpPorts.list().filter(({ isFixed }) => !isFixed).length >= TCP_PORTS_MAX) {
      return new ApiError(
        'limit-reached',
        `the maximum of ${TCP_PORTS_MAX} ports is open; close one first`,
      )
    }
    const freePorts = portNumbers.filter(hasCooledDown)
    if (freePorts.length === 0) {
      return new ApiError(
        'limit-reached',
        'no port is free in proxy.tcp_port_range, and a closed port is not reused for an hour; ' +
          'wait, or widen the range',
      )
    }
    const number = await choosePortNumber(proxy.tcpPorts, freePorts, getClosedAtMs)
    if (number === undefined) {
      return new ApiError(
        'limit-reached',
        'other programs use all remaining ports of proxy.tcp_port_range',
      )
    }
    const { swap } = await records.beginCompareAndSet(PORT, String(number))
    const writeResult = hasCooledDown(number) ? await swap({ value: port }) : undefined
    if (writeResult !== undefined) return { number, writeResult }
  }
  return new ApiError('concurrent-change', 'other requests are opening ports; try again')
}

/**
 * Returns the least recently used number that no other program occupies. Ties are broken at random,
 * so that concurrent requests rarely collide.
 */
async function choosePortNumber(
  tcpPorts: Pick<TcpPorts, 'isInUse'>,
  numbers: readonly number[],
  getClosedAtMs: (number: number) => number,
): Promise<number | undefined> {
  const candidates = numbers
    .map((number) => ({ number, closedAtMs: getClosedAtMs(number), rank: Math.random() }))
    .toSorted((a, b) => a.closedAtMs - b.closedAtMs || a.rank - b.rank)
  for (const { number } of candidates) if (!(await tcpPorts.isInUse(number))) return number
  return undefined
}

function toPortAddress(
  { node, settings }: PortContext,
  { endpointId, tenantId, untilMs }: TcpPort,
  port: number,
) {
  const shareHost = node.shareDomain.getHost(node.tenants.toRouteKey(tenantId, endpointId))
  const { publicUrl } = settings()
  const host = URL.canParse(publicUrl)
    ? new URL(publicUrl).hostname.replace('*', isHostLabel(endpointId) ? endpointId : 'tcp')
    : (parseHostPort(node.table.localNode.proxyAddress)?.host ?? '')
  const until = untilMs === undefined ? undefined : formatTimestamp(untilMs)
  return { host: shareHost ?? host.replaceAll(/[[\]]/g, ''), port, until }
}

function toPortDocument(context: PortContext, portEntry: ListedPort): PortDocument {
  const { port, number, isFixed, failure } = portEntry
  return {
    ...toPortAddress(context, port, number),
    endpoint_id: port.endpointId,
    tenant_id: port.tenantId,
    source: isFixed ? 'file' : 'api',
    networks: port.networks,
    public: port.isPublic,
    cause:
      failure ??
      diagnosePort(context.node, port) ??
      findStrictModeRefusal(context.node, port) ??
      findCaseMismatch(context.node, port),
  }
}
