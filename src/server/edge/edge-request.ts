import { ENDPOINT_FIELD, OLD_ENDPOINT_FIELD } from '../../protocol/header-fields.ts'
import type { Grant } from '../../auth/grant.ts'
import type { Revocable } from '../../auth/revoked-tokens.ts'
import { fieldValue, isField, listMembers, type Fields } from '../../http/fields.ts'
import {
  DecidingFields,
  originForm,
  TOO_MANY_FIELDS,
  type RequestViolation,
} from '../../http/request-rules.ts'
import type { ClientProtocol, ReceivedHead, Expectation } from '../../net/edge/client-request.ts'
import { ERROR_REPLIES, type LocalReply } from '../../net/http/local-reply.ts'
import {
  isRequestId,
  isRequestIdField,
  type RequestId,
  type RequestIds,
  withoutRequestId,
} from './request-ids.ts'
import { isDownloadPath, isListenerPath } from '../../net/http/port-routes.ts'
import { hostNameOf } from '../../std/host-name.ts'
import { isIpAddress } from '../../std/host-port.ts'

/**
 * A client's request. The values that decide over it are read once, so that routing, access
 * control, limits and logs use the same ones.
 */
export interface EdgeRequest {
  readonly protocol: ClientProtocol
  readonly method: string
  /** Origin-form, or `*` for OPTIONS. */
  readonly target: string
  readonly host: string
  /** As the request has it. Access control resolves the label of a host to an endpoint id. */
  readonly endpointId: string | undefined
  /** `endpointId` is the first label of the host, whose case has no meaning. */
  readonly isNamedByHost: boolean
  /** The target is Piko's own route for TCP connections. */
  readonly isTcp: boolean
  readonly body: 'none' | 'length' | 'chunked'
  readonly fields: Readonly<Fields>
  readonly lines?: ReceivedHead['lines']
  readonly requestId?: RequestId | undefined
  /** The tenant whose token it has. */
  readonly tenantId?: string | undefined
  /** The grant of its token. */
  readonly grant?: Grant | undefined
  /** Who sent it, if a rule of access found out. */
  readonly caller?: Revocable | undefined
  /** Fields of Piko's for the service, which nothing that the client sent can remove. */
  readonly vouched?: Readonly<Fields> | undefined
}

/** The settings by which requests are read. */
export interface EdgeSettings {
  readonly fieldsMax: number
  readonly ids?: RequestIds | undefined
  /** Whether `x-piko-endpoint` names the endpoint; otherwise only the host does. */
  readonly endpointHeader?: boolean
  /** The host under which listeners register at this port. It names no endpoint. */
  readonly agentHost?: string | undefined
}

/**
 * Each pass through Piko adds this field (RFC 8586). Via would do the same, but servers such as
 * nginx stop compressing when they see it.
 */
export const LOOP_FIELD = ['CDN-Loop', 'piko'] as const

/** A service may call other endpoints with the fields of its request, so one pass is no loop. */
const PASSES_MAX = 10

const TCP_NEEDS_UPGRADE: LocalReply = {
  status: 426,
  error: 'connections are opened with a WebSocket',
  kind: 'request',
}

/**
 * Refuses requests that a proxy must not forward, and finds the endpoint that the request names.
 */
export function readEdgeRequest(
  { protocol, method, target, fields, lines, hasBody, error: headError }: ReceivedHead,
  { fieldsMax, ids, endpointHeader = true, agentHost }: EdgeSettings,
): EdgeRequest | RequestViolation {
  if (headError !== undefined) return { status: 400, error: headError }
  if (method === 'CONNECT') return { status: 400, error: 'CONNECT is not supported' }
  if (fields.length > 2 * fieldsMax) return TOO_MANY_FIELDS
  const deciding = new DecidingFields()
  let namedId: string | undefined
  let sentId: string | undefined
  let hasBadId = false
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const value = fields[i + 1] as string
    if (isRequestIdField(name)) {
      if (sentId === undefined && isRequestId(value)) sentId = value
      else hasBadId = true
    } else if (!isEndpointField(name)) deciding.note(name, value)
    else if (endpointHeader && value !== '') namedId ??= utf8Of(value)
  }
  const error = deciding.error(protocol === 'HTTP/1.0' ? 0 : 1)
  if (error !== undefined) return { status: 400, error }
  const place = originForm(method, target, deciding.host)
  if (place === undefined) return { status: 400, error: 'invalid target' }
  const tcpEndpointId = tcpEndpointOf(place.target)
  if (tcpEndpointId === null) return { status: 400, error: 'invalid endpoint id' }
  const named = tcpEndpointId ?? namedId
  const isNamedByHost = named === undefined && !isAgentHost(place.host, agentHost)
  return {
    protocol,
    method,
    target: place.target,
    host: place.host,
    endpointId: isNamedByHost ? endpointOfHost(place.host) : named,
    isNamedByHost,
    isTcp: tcpEndpointId !== undefined,
    body: bodyOf(deciding, hasBody),
    // A second id, or one that is malformed, gives way to the one that is logged.
    fields: hasBadId ? withOneId(fields, sentId) : fields,
    lines,
    requestId: ids?.of(sentId),
  }
}

/** Who sent the request, for logs; undefined if nobody knows. */
export function callerName({ caller, grant }: EdgeRequest): string | undefined {
  return caller?.name ?? (caller ?? grant)?.subject
}

/** Whether the value of a Host field is the host under which listeners register. */
export function isAgentHost(host: string, agentHost: string | undefined): boolean {
  return agentHost !== undefined && hostNameOf(host) === agentHost
}

/** Whether a listener asks for a tunnel. Under other hosts, the same paths belong to services. */
export function isDial(request: EdgeRequest, { agentHost }: EdgeSettings): boolean {
  if (request.isNamedByHost) return false
  return isAgentHost(request.host, agentHost) && isListenerPath(request.target)
}

/** Whether a client asks for the program. No service may respond in the node's place. */
export function isDownload(request: EdgeRequest, { agentHost }: EdgeSettings): boolean {
  if (request.isNamedByHost) return false
  return isAgentHost(request.host, agentHost) && isDownloadPath(request.target)
}

function withOneId(fields: Readonly<Fields>, id: string | undefined): Fields {
  const others = withoutRequestId(fields)
  return id === undefined ? others : [...others, 'X-Request-Id', id]
}

/**
 * In HTTP/2 a body may have neither a length nor a coding; it is forwarded in chunks. One with the
 * length 0 may still have trailers.
 */
function bodyOf(deciding: DecidingFields, hasBody: boolean | undefined): EdgeRequest['body'] {
  if (hasBody === undefined) return deciding.body
  if (!hasBody) return 'none'
  return deciding.contentLength === undefined ? 'chunked' : 'length'
}

/** The response to a well-formed request that is refused in any case. */
export function refusalOf(
  { isTcp, fields }: EdgeRequest,
  expectation: Expectation,
): LocalReply | undefined {
  if (expectation === 'unknown') return ERROR_REPLIES.unknownExpectation
  return isTcp ? TCP_NEEDS_UPGRADE : loopRefusal(fields)
}

/** The response to a request that runs in a circle (RFC 9110 §7.6). */
export function loopRefusal(fields: Readonly<Fields>): LocalReply | undefined {
  const passes = listMembers(fields, 'cdn-loop').filter((member) => member === LOOP_FIELD[1])
  return passes.length >= PASSES_MAX ? ERROR_REPLIES.loop : undefined
}

/** A refused request, for the access log. */
export function refusedRequest(head: ReceivedHead): EdgeRequest {
  const { protocol, method, target, fields } = head
  return {
    protocol,
    method,
    target,
    fields,
    host: fieldValue(fields, 'host') ?? '',
    endpointId: undefined,
    isNamedByHost: false,
    isTcp: false,
    body: 'none',
  }
}

function isEndpointField(name: string): boolean {
  if (name.length !== 15) return false
  return isField(name, ENDPOINT_FIELD) || isField(name, OLD_ENDPOINT_FIELD)
}

/** Decodes an endpoint id: field values arrive as latin1, and endpoint ids are UTF-8. */
function utf8Of(value: string): string {
  return /[\x80-\xff]/.test(value) ? Buffer.from(value, 'latin1').toString('utf8') : value
}

/** The first label of a host name: `My-Endpoint.piko.example.com:8000` → `My-Endpoint`. */
export function endpointOfHost(host: string): string | undefined {
  const name = host.replace(/:\d*$/, '')
  const dot = name.indexOf('.')
  if (dot <= 0 || isIpAddress(name)) return undefined
  return name.slice(0, dot)
}

/** The only path below /_piko that belongs to Piko. Others lead to the service. */
const TCP_ROUTE = /^\/_piko\/v1\/tcp\/([^/?]+)(?:\?.*)?$/

/**
 * The endpoint in a target of the TCP route, percent-decoded. Null when the encoding is malformed,
 * undefined for other targets.
 */
function tcpEndpointOf(target: string): string | null | undefined {
  const segment = target.startsWith('/_piko/') ? TCP_ROUTE.exec(target)?.[1] : undefined
  if (segment === undefined) return undefined
  try {
    return decodeURIComponent(segment)
  } catch {
    return null
  }
}
