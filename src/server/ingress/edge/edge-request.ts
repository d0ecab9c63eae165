import {
  ENDPOINT_HEADER,
  LEGACY_ENDPOINT_HEADER,
  RESUME_ENDPOINT_SUFFIX,
  RESUME_HEADER,
  RESUME_TICKET_HEADER,
} from '#core/protocol/piko-headers.ts'
import type { Grant } from '#io/auth/tokens/grant.ts'
import type { Revocable } from '#io/auth/tokens/revoked-tokens.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import {
  headerValue,
  isHeader,
  headerListItems,
  type RawHeaders,
  withoutHeader,
} from '#core/http/headers.ts'
import {
  FramingAndHostHeaders,
  toOriginForm,
  TOO_MANY_HEADERS,
  type RequestViolation,
} from '#core/http/request-rules.ts'
import type { ClientProtocol, ReceivedHead, Expectation } from '#io/net/edge/client-request.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import { extractLinkTokens, type LinkTokens } from './link-tokens.ts'
import {
  isRequestId,
  isRequestIdHeader,
  type RequestId,
  type RequestIdGenerator,
  withoutRequestId,
} from './request-ids.ts'
import { isDownloadPath, isListenerPath } from '#io/net/http/port-routes.ts'
import { normalizeHost } from '#std/host-name.ts'
import { isIpAddress } from '#std/host-port.ts'
import { type ResumeAttempt, parseAttempt } from '#io/mux/resume/path-request.ts'
import { decodeUtf8Header } from '#io/net/http/latin1.ts'

/**
 * What a client asks Piko to carry. Every kind other than `http` is an opaque byte stream.
 *
 * - `http`: an HTTP request or upgrade
 * - `tcp-websocket`: a TCP connection inside a WebSocket, on Piko's TCP tunnelling route
 * - `tcp-port`: a connection to a TCP port
 * - `tls`: a TLS passthrough connection
 */
export type ConnectionKind = 'http' | 'tcp-websocket' | 'tcp-port' | 'tls'

/**
 * A parsed client request. Its key attributes are extracted once, so that routing, access control,
 * limits and logging all see the same values.
 */
export interface EdgeRequest {
  readonly kind: ConnectionKind
  readonly protocol: ClientProtocol
  /** Empty for `tcp-port` and `tls`, which also have no target and no headers. */
  readonly method: string
  /** The request target in origin-form, or `*` for OPTIONS. */
  readonly target: string
  readonly host: string
  /**
   * The endpoint name as sent. Access control later resolves a host label to the actual endpoint
   * id.
   */
  readonly endpointId: string | undefined
  /**
   * True if `endpointId` came from the first label of the host, and is therefore case-insensitive.
   */
  readonly isRoutedByHost: boolean
  readonly body: 'none' | 'length' | 'chunked'
  readonly headers: Readonly<RawHeaders>
  readonly lines?: ReceivedHead['lines']
  /** The share link tokens that were removed from `target` and `headers`. */
  readonly linkTokens?: LinkTokens | undefined
  readonly requestId?: RequestId | undefined
  /** Set if a `tcp-websocket` request resumes a connection. */
  readonly resume?: ResumeAttempt | undefined
  /** The tenant that the request's token belongs to. */
  readonly tenantId?: string | undefined
  /**
   * The endpoint that a request addressed, if it was rejected before admission. The client may be
   * unauthenticated and may have made the name up, so use this for statistics only.
   */
  readonly rejectedRouteKey?: RouteKey | undefined
  /** The permissions granted by the request's token. */
  readonly grant?: Grant | undefined
  /** The authenticated caller, if an access rule identified one. */
  readonly caller?: Revocable | undefined
  /**
   * Headers that Piko adds for the service. The client cannot remove them, even by listing them in
   * its Connection header.
   */
  readonly addedHeaders?: Readonly<RawHeaders> | undefined
}

/** The settings for parsing requests. */
export interface EdgeSettings {
  readonly headersMax: number
  readonly ids?: RequestIdGenerator | undefined
  /** Whether `x-piko-endpoint` may select the endpoint. If false, only the host does. */
  readonly endpointHeader?: boolean
  /**
   * The host names that agents use to open tunnels on this port. These hosts do not map to an
   * endpoint.
   */
  readonly agentHosts?: readonly string[]
}

/**
 * The loop detection header (RFC 8586), added on each pass through Piko. Via would also work, but
 * servers such as nginx disable compression when they see it.
 */
export const LOOP_HEADER = ['CDN-Loop', 'piko'] as const

/**
 * The number of passes through Piko at which a request is treated as a forwarding loop. A few
 * passes are normal, because a service may copy request headers into its calls to other endpoints.
 */
const LOOP_COUNT_MAX = 10

const TCP_NEEDS_UPGRADE: LocalReply = {
  status: 426,
  error: 'connections are opened with a WebSocket',
  kind: 'request',
}

/**
 * Validates a request head, rejecting what a proxy must not forward, and determines the requested
 * endpoint.
 */
export function readEdgeRequest(
  head: ReceivedHead,
  { headersMax, ids: requestIds, endpointHeader = true, agentHosts }: EdgeSettings,
): EdgeRequest | RequestViolation {
  const { protocol, method, lines, hasBody, error: headError } = head
  if (headError !== undefined) return { status: 400, error: headError }
  if (method === 'CONNECT') return { status: 400, error: 'CONNECT is not supported' }
  if (head.headers.length > 2 * headersMax) return TOO_MANY_HEADERS
  const { target, headers, linkTokens } = extractLinkTokens(head)
  const framingHeaders = new FramingAndHostHeaders()
  let headerEndpointId: string | undefined
  let clientRequestId: string | undefined
  let hasInvalidRequestId = false
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    const value = headers[i + 1] as string
    if (isRequestIdHeader(name)) {
      if (clientRequestId === undefined && isRequestId(value)) clientRequestId = value
      else hasInvalidRequestId = true
    } else if (!isEndpointHeader(name)) framingHeaders.record(name, value)
    else if (endpointHeader && value !== '') headerEndpointId ??= decodeUtf8Header(value)
  }
  const error = framingHeaders.validate(protocol === 'HTTP/1.0' ? 0 : 1)
  if (error !== undefined) return { status: 400, error }
  const originForm = toOriginForm(method, target, framingHeaders.host)
  if (originForm === undefined) return { status: 400, error: 'invalid target' }
  const tcpEndpointId = parseTcpEndpoint(originForm.target)
  if (tcpEndpointId === null) return { status: 400, error: 'invalid endpoint id' }
  const explicitEndpointId = tcpEndpointId ?? headerEndpointId
  const isRoutedByHost =
    explicitEndpointId === undefined && !isAgentHost(originForm.host, agentHosts)
  return {
    protocol,
    method,
    target: originForm.target,
    host: originForm.host,
    endpointId: isRoutedByHost ? endpointFromHost(originForm.host) : explicitEndpointId,
    isRoutedByHost,
    kind: tcpEndpointId === undefined ? 'http' : 'tcp-websocket',
    body: getBodyFraming(framingHeaders, hasBody),
    // Drop duplicate and malformed request ids, so that the service sees the id that is logged.
    headers: hasInvalidRequestId ? withSingleRequestId(headers, clientRequestId) : headers,
    lines,
    linkTokens,
    requestId: requestIds?.getOrCreate(clientRequestId),
  }
}

/** Describes a connection that arrives without an HTTP request. */
export function describeRawConnection(
  kind: 'tcp-port' | 'tls',
  destination: Pick<EdgeRequest, 'host' | 'endpointId' | 'isRoutedByHost'>,
): EdgeRequest {
  const protocol = kind === 'tls' ? 'TLS' : 'TCP'
  return { ...destination, kind, protocol, method: '', target: '', body: 'none', headers: [] }
}

/** Returns the `method` value for logs, metrics and traces: `TCP` or `TLS` for a raw connection. */
export function methodLabel({ kind, method, protocol }: EdgeRequest): string {
  return kind === 'tcp-port' || kind === 'tls' ? protocol : method
}

/** Returns the caller's name for logs, or undefined if it is unknown. */
export function callerName({ caller, grant }: EdgeRequest): string | undefined {
  return caller?.name ?? (caller ?? grant)?.subject
}

/** Whether a Host header value is a host name that agents use to open tunnels. */
export function isAgentHost(host: string, agentHosts: readonly string[] | undefined): boolean {
  return (
    agentHosts !== undefined && agentHosts.length > 0 && agentHosts.includes(normalizeHost(host))
  )
}

/**
 * Whether the request is a listener opening a tunnel. The tunnel paths are reserved only on
 * `agentHosts`; on other hosts they are proxied like any other path.
 */
export function isTunnelRequest(request: EdgeRequest, { agentHosts }: EdgeSettings): boolean {
  if (request.isRoutedByHost) return false
  return isAgentHost(request.host, agentHosts) && isListenerPath(request.target)
}

/** Whether the request downloads the Piko program. Only the node may answer it, never a service. */
export function isDownload(request: EdgeRequest, { agentHosts }: EdgeSettings): boolean {
  if (request.isRoutedByHost) return false
  return isAgentHost(request.host, agentHosts) && isDownloadPath(request.target)
}

/** Whether the client resumes its own connections, as `piko forward` does. */
export function supportsResume({ kind, resume, headers }: EdgeRequest): boolean {
  return (
    kind === 'tcp-websocket' &&
    (resume !== undefined || headerValue(headers, RESUME_HEADER) === 'true')
  )
}

/**
 * If a TCP request is a resume, moves its ticket to `resume`. Access control then sees the same
 * request that opened the connection.
 */
export function withResumeAttempt(request: EdgeRequest): EdgeRequest {
  const { kind, endpointId = '', headers, target } = request
  if (kind !== 'tcp-websocket' || !endpointId.endsWith(RESUME_ENDPOINT_SUFFIX)) return request
  const resume = parseAttempt(headerValue(headers, RESUME_TICKET_HEADER) ?? '')
  if (resume === undefined) return request
  return {
    ...request,
    resume,
    endpointId: endpointId.slice(0, -RESUME_ENDPOINT_SUFFIX.length),
    target: target.replace(RESUME_ENDPOINT_SUFFIX, ''),
    headers: withoutHeader(headers, RESUME_TICKET_HEADER),
  }
}

function withSingleRequestId(headers: Readonly<RawHeaders>, id: string | undefined): RawHeaders {
  const otherHeaders = withoutRequestId(headers)
  return id === undefined ? otherHeaders : [...otherHeaders, 'X-Request-Id', id]
}

/**
 * Determines the body framing. An HTTP/2 body may have neither a length nor a transfer coding, and
 * is then forwarded chunked. A body of length 0 may still have trailers.
 */
function getBodyFraming(
  framingHeaders: FramingAndHostHeaders,
  hasBody: boolean | undefined,
): EdgeRequest['body'] {
  if (hasBody === undefined) return framingHeaders.body
  if (!hasBody) return 'none'
  return framingHeaders.contentLength === undefined ? 'chunked' : 'length'
}

/** Returns the reply for a well-formed request that must be rejected regardless of its endpoint. */
export function findRejection(
  { kind, headers }: EdgeRequest,
  expectation: Expectation,
): LocalReply | undefined {
  if (expectation === 'unknown') return ERROR_REPLIES.unknownExpectation
  return kind === 'tcp-websocket' ? TCP_NEEDS_UPGRADE : checkForwardingLoop(headers)
}

/** Returns an error reply if the request is in a forwarding loop (RFC 9110 §7.6). */
export function checkForwardingLoop(headers: Readonly<RawHeaders>): LocalReply | undefined {
  if (headerValue(headers, 'cdn-loop') === undefined) return undefined
  const loopEntries = headerListItems(headers, 'cdn-loop').filter(
    (entry) => entry === LOOP_HEADER[1],
  )
  return loopEntries.length >= LOOP_COUNT_MAX ? ERROR_REPLIES.loop : undefined
}

/** Builds a minimal EdgeRequest from a rejected head, for the access log. */
export function toRejectedRequest(head: ReceivedHead): EdgeRequest {
  const { protocol, method } = head
  const { target, headers } = extractLinkTokens(head)
  return {
    protocol,
    method,
    target,
    headers,
    host: headerValue(headers, 'host') ?? '',
    endpointId: undefined,
    isRoutedByHost: false,
    kind: 'http',
    body: 'none',
  }
}

function isEndpointHeader(name: string): boolean {
  if (name.length !== 15) return false
  return isHeader(name, ENDPOINT_HEADER) || isHeader(name, LEGACY_ENDPOINT_HEADER)
}

/** Returns the first label of a host name: `My-Endpoint.piko.example.com:8000` → `My-Endpoint`. */
export function endpointFromHost(host: string): string | undefined {
  const name = host.replace(/:\d*$/, '')
  const dotIndex = name.indexOf('.')
  if (dotIndex <= 0 || isIpAddress(name)) return undefined
  return name.slice(0, dotIndex)
}

/**
 * The only path under /_piko that is reserved for Piko. All others are forwarded to the service.
 */
const TCP_ROUTE = /^\/_piko\/v1\/tcp\/([^/?]+)(?:\?.*)?$/

/**
 * Returns the percent-decoded endpoint id from a TCP route target. Returns null if the encoding is
 * malformed, and undefined for other targets.
 */
function parseTcpEndpoint(target: string): string | null | undefined {
  const segment = target.startsWith('/_piko/') ? TCP_ROUTE.exec(target)?.[1] : undefined
  if (segment === undefined) return undefined
  try {
    return decodeURIComponent(segment)
  } catch {
    return null
  }
}
