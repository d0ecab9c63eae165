import { CONNECTION_ID_FIELD, CONNECTION_OVER_FIELD } from '../../protocol/header-fields.ts'
import { takeLateTrailers } from '../../protocol/late-trailers.ts'
import { requestBodyFraming, type BodyFraming } from '../../http1/body/body-framing.ts'
import { bringsBoundAuth, isConnectionId } from '../../http/connection-bound.ts'
import { type Fields, fieldValue, isField, withoutField } from '../../http/fields.ts'
import { parseRequestHead, type RequestHead } from '../../http1/head/head-parser.ts'
import { formatRequestHead } from '../../http1/head/head-writer.ts'
import { withoutHopByHop, wantsUpgrade } from '../../http/hop-by-hop.ts'
import { isIdempotent } from '../../http/idempotent.ts'
import { ANY_PATH, PATH_FIELDS, readPath } from '../../http/request-path.ts'
import { HttpViolation } from '../../http1/head/violation.ts'
import type { HeadRewrite } from '../../net/http/head-rewrite.ts'
import { badRequest, type LocalReply } from '../../net/http/local-reply.ts'
import { clientNetwork } from '../../std/client-network.ts'
import type { Sender } from './own-connections.ts'
import type { ServiceTrace, ServiceTracer } from './service-trace.ts'

/** A request read from a tunnel stream, prepared for sending to the service. */
export interface ServiceRequest {
  readonly kind: 'request'
  readonly head: RequestHead
  readonly framing: BodyFraming
  /** Whether trailers may follow a response with a Content-Length. */
  readonly takesTrailers: boolean
  /** The request target and headers as sent to the service. */
  readonly target: string
  readonly fields: Fields
  /** The protocol that the client asks to upgrade to. */
  readonly upgrade: string | undefined
  /** The ID of the client's connection, if the node sent one. */
  readonly connectionId: string | undefined
  /** Whether the request carries connection-bound credentials, such as NTLM. */
  readonly hasBoundAuth: boolean
  readonly isIdempotent: boolean
  /** Set if the request is traced. */
  readonly trace: ServiceTrace | undefined
}

/** A notice, encoded as a request head, that a client connection has closed. */
export interface ConnectionOver {
  readonly kind: 'connection-over'
  readonly connectionId: string
}

/** Listener settings that affect how a request is prepared for the service. */
export interface ReadOptions {
  /** Prepended to every request path. */
  readonly basePath: string
  readonly tracer: Pick<ServiceTracer, 'begin'>
  readonly rewrite?: HeadRewrite | undefined
}

const LEAVES_BASE = badRequest('the request could leave the path of the service')

/** Parses and validates the head of a stream. Returns an error reply if it is invalid. */
export function readServiceRequest(
  text: string,
  { basePath, tracer, rewrite }: ReadOptions,
): ServiceRequest | ConnectionOver | LocalReply {
  const head = parseRequestHead(text)
  if (head instanceof HttpViolation) return badRequest(head.message)
  const framing = requestBodyFraming(head)
  if (framing instanceof HttpViolation) return badRequest(framing.message)
  const connectionId = takeConnectionId(head)
  if (connectionId !== undefined && fieldValue(head.fields, CONNECTION_OVER_FIELD) !== undefined) {
    return { kind: 'connection-over', connectionId }
  }
  const late = takeLateTrailers(head.fields)
  const upgrade = wantsUpgrade(head.fields)
  if (basePath !== '' && mayLeaveBase(head.target, upgrade)) return LEAVES_BASE
  const trace = tracer.begin(head, upgrade !== undefined)
  let passed = withoutHopByHop(head.fields)
  if (basePath !== '') passed = withoutPathFields(passed)
  const fields = rewrite?.request(head.method, passed) ?? passed
  const hasTrailers = framing.kind === 'length' && late === 'has-and-takes'
  return {
    kind: 'request',
    head,
    framing: hasTrailers ? { ...framing, hasTrailers } : framing,
    takesTrailers: late !== 'none',
    target: head.target === '*' ? '*' : `${basePath}${head.target}`,
    fields: trace?.fieldsOf(fields) ?? fields,
    upgrade,
    connectionId,
    hasBoundAuth: bringsBoundAuth(head.fields),
    isIdempotent: isIdempotent(head.method),
    trace,
  }
}

/**
 * Returns true if the request could escape the base path. After an upgrade to HTTP/2 or TLS (RFC
 * 2817), the client could send any path.
 */
function mayLeaveBase(target: string, upgrade = ''): boolean {
  if (/(?:^|,)\s*(?:h2|http|tls)/i.test(upgrade)) return true
  return target !== '*' && readPath(target) === ANY_PATH
}

/**
 * Removes path override headers in any spelling, since CGI maps punctuation in a header name to one
 * character (RFC 3875 §4.1.18).
 */
function withoutPathFields(fields: Readonly<Fields>): Fields {
  const usual = (name: string): string => name.toLowerCase().replaceAll(/[^a-z\d]/g, '-')
  return fields.filter((_, i) => !PATH_FIELDS.includes(usual(fields[i - (i % 2)] as string)))
}

/**
 * Removes and returns the client connection ID, so that it reaches neither the service nor logs.
 */
function takeConnectionId(head: RequestHead): string | undefined {
  const id = fieldValue(head.fields, CONNECTION_ID_FIELD)
  if (id === undefined) return undefined
  head.fields = withoutField(head.fields, CONNECTION_ID_FIELD)
  // Validate the ID, because older nodes forward this header from clients.
  return isConnectionId(id) ? id : undefined
}

/**
 * Identifies the request's sender. The node sends one X-Forwarded-For header and appends the last
 * address itself.
 */
export function senderOf({ head: { fields } }: ServiceRequest): Sender {
  let list = ''
  for (let i = 0; i < fields.length; i += 2) {
    if (isField(fields[i] as string, 'x-forwarded-for')) list = fields[i + 1] as string
  }
  const comma = list.lastIndexOf(',')
  const before = list.slice(0, Math.max(0, comma))
  return {
    address: clientNetwork(list.slice(comma + 1).trim()),
    behind: clientNetwork(before.slice(before.lastIndexOf(',') + 1).trim()),
  }
}

/**
 * HTTP/1.1 allows a Content-Length or trailers, not both. Keeps the length unless the client
 * announces trailers.
 */
export function isSentInChunks({ framing, fields }: ServiceRequest): boolean {
  if (framing.kind !== 'length') return framing.kind === 'chunked'
  return framing.hasTrailers === true && fieldValue(fields, 'trailer') !== undefined
}

/**
 * Formats the request head for an HTTP/1.1 keep-alive connection to the service, as Latin-1 text.
 */
export function formatServiceHead(request: ServiceRequest): string {
  const { target, fields, upgrade } = request
  const { method, lines } = request.head
  const isChunked = isSentInChunks(request)
  const sent = isChunked ? withoutField(fields, 'content-length') : [...fields]
  if (isChunked) sent.push('Transfer-Encoding', 'chunked')
  if (upgrade !== undefined) sent.push('Connection', 'Upgrade', 'Upgrade', upgrade)
  return formatRequestHead({ method, target, minorVersion: 1, fields: sent, lines })
}
