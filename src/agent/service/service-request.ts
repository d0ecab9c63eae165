import { CONNECTION_ID_HEADER, CONNECTION_CLOSED_HEADER } from '#core/protocol/piko-headers.ts'
import { takeLateTrailers } from '#core/protocol/late-trailers.ts'
import { requestBodyFraming, type BodyFraming } from '#core/http1/body/body-framing.ts'
import { hasConnectionBoundAuth, isConnectionId } from '#core/http/connection-bound.ts'
import { type RawHeaders, headerValue, withoutHeader } from '#core/http/headers.ts'
import { parseRequestHead, type RequestHead } from '#core/http1/head/head-parser.ts'
import type { CompleteHead } from '#core/http1/head/head-reader.ts'
import {
  CHUNKED_LINE,
  formatRequestHead,
  formatUpgradeLines,
} from '#core/http1/head/head-writer.ts'
import { withoutHopByHop, getUpgradeProtocols } from '#core/http/hop-by-hop.ts'
import { isIdempotent } from '#core/http/idempotent.ts'
import { getWebDavPaths } from '#core/http/path-headers.ts'
import { ANY_PATH, parseRequestPath } from '#core/http/request-path.ts'
import { HttpViolation } from '#core/http1/head/violation.ts'
import type { HeadRewriter } from '#io/net/http/head-rewrite.ts'
import { badRequest, type LocalReply } from '#io/net/http/local-reply.ts'
import type { PasswordAdmission, PasswordGuard } from './password-guard.ts'
import type { ServiceTrace, ServiceTracer } from './service-trace.ts'

/** A request read from a tunnel stream, prepared for sending to the service. */
export interface ServiceRequest {
  readonly kind: 'request'
  readonly head: RequestHead
  readonly framing: BodyFraming
  /** Whether trailers may follow a response with a Content-Length. */
  readonly acceptsTrailers: boolean
  /** The request target and headers as sent to the service. */
  readonly target: string
  readonly headers: RawHeaders
  /** The protocol that the client asks to upgrade to. */
  readonly upgrade: string | undefined
  /** The ID of the client's connection, if the node sent one. */
  readonly connectionId: string | undefined
  /** Whether the request carries connection-bound credentials, such as NTLM. */
  readonly usesConnectionBoundAuth: boolean
  readonly isIdempotent: boolean
  /** The request's trace, or undefined if the request is not sampled. */
  readonly trace: ServiceTrace | undefined
  /** Set if the listener requires a password. */
  readonly admission: PasswordAdmission | undefined
}

/**
 * A notification from the node that a client connection has closed. It is encoded as a request
 * head.
 */
export interface ConnectionClosedNotice {
  readonly kind: 'connection-over'
  readonly connectionId: string
}

/** A valid request that lacks the listener's password, or could escape its base path. */
export interface DeniedRequest {
  readonly kind: 'denied'
  readonly head: RequestHead
  readonly reply: LocalReply
}

/** Listener settings that affect how a request is prepared for the service. */
export interface ReadOptions {
  /** Prepended to every request path. */
  readonly basePath: string
  readonly tracer: Pick<ServiceTracer, 'begin'>
  readonly rewrite?: HeadRewriter | undefined
  readonly passwordGuard?: PasswordGuard | undefined
}

const PATH_ESCAPE_REPLY = badRequest('the request could leave the path of the service')

/** Parses and validates the head of a stream. Returns an error reply if it is invalid. */
export function readServiceRequest(
  { text, bytes }: CompleteHead,
  { basePath, tracer, rewrite, passwordGuard }: ReadOptions,
): ServiceRequest | ConnectionClosedNotice | DeniedRequest | LocalReply {
  const head = parseRequestHead(text, bytes)
  if (head instanceof HttpViolation) return badRequest(head.message)
  const framing = requestBodyFraming(head)
  if (framing instanceof HttpViolation) return badRequest(framing.message)
  const connectionId = takeConnectionId(head)
  if (
    connectionId !== undefined &&
    headerValue(head.headers, CONNECTION_CLOSED_HEADER) !== undefined
  ) {
    return { kind: 'connection-over', connectionId }
  }
  const admission = passwordGuard?.check(head, performance.now())
  if (admission && 'status' in admission) return { kind: 'denied', head, reply: admission }
  const lateTrailers = takeLateTrailers(head.headers)
  const upgrade = getUpgradeProtocols(head.headers)
  if (basePath !== '' && mayEscapeBasePath(head, upgrade))
    return { kind: 'denied', head, reply: PATH_ESCAPE_REPLY }
  const trace = tracer.begin(head, upgrade !== undefined)
  const forwardedHeaders = withoutHopByHop(head.headers)
  const headers = rewrite?.request(head.method, forwardedHeaders) ?? forwardedHeaders
  const hasTrailers = framing.kind === 'length' && lateTrailers === 'has-and-takes'
  return {
    kind: 'request',
    head,
    framing: hasTrailers ? { ...framing, hasTrailers } : framing,
    acceptsTrailers: lateTrailers !== 'none',
    target: head.target === '*' ? '*' : `${basePath}${head.target}`,
    headers: trace?.injectHeaders(headers) ?? headers,
    upgrade,
    connectionId,
    usesConnectionBoundAuth: hasConnectionBoundAuth(head.headers),
    isIdempotent: isIdempotent(head.method),
    trace,
    admission,
  }
}

/**
 * Returns true if the request could escape the base path. This includes upgrades to HTTP/2 or TLS
 * (RFC 2817), after which the client could request any path.
 */
function mayEscapeBasePath(head: RequestHead, upgrade = ''): boolean {
  const { target } = head
  if (getWebDavPaths(head).includes(ANY_PATH)) return true
  if (/(?:^|,)\s*(?:h2|http|tls)/i.test(upgrade)) return true
  return target !== '*' && parseRequestPath(target) === ANY_PATH
}

/**
 * Removes and returns the client connection ID, so that it reaches neither the service nor logs.
 */
function takeConnectionId(head: RequestHead): string | undefined {
  const id = headerValue(head.headers, CONNECTION_ID_HEADER)
  if (id === undefined) return undefined
  head.headers = withoutHeader(head.headers, CONNECTION_ID_HEADER)
  // Validate the ID, because the Go Piko forwards this header from clients.
  return isConnectionId(id) ? id : undefined
}

/**
 * Returns true if the request body is sent with chunked encoding. HTTP/1.1 allows a Content-Length
 * or trailers, but not both, so the length is kept unless the client announces trailers.
 */
export function usesChunkedEncoding({ framing, headers }: ServiceRequest): boolean {
  if (framing.kind !== 'length') return framing.kind === 'chunked'
  return framing.hasTrailers === true && headerValue(headers, 'trailer') !== undefined
}

/**
 * Formats the request head for an HTTP/1.1 keep-alive connection to the service, as Latin-1 text.
 */
export function formatServiceHead(request: ServiceRequest): string {
  const { target, headers, upgrade } = request
  const { method, lines } = request.head
  const isChunked = usesChunkedEncoding(request)
  const sentHeaders = isChunked ? withoutHeader(headers, 'content-length') : headers
  const addedLines =
    (isChunked ? CHUNKED_LINE : '') + (upgrade === undefined ? '' : formatUpgradeLines(upgrade))
  return formatRequestHead(
    { method, target, minorVersion: 1, headers: sentHeaders, lines },
    addedLines,
  )
}
