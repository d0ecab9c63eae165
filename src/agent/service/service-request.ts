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

/** A request of a tunnel's stream, with the head that the service receives. */
export interface ServiceRequest {
  readonly kind: 'request'
  readonly head: RequestHead
  readonly framing: BodyFraming
  /** Whether trailers may follow a response with a length. */
  readonly takesTrailers: boolean
  /** The target and the fields as the service gets them. */
  readonly target: string
  readonly fields: Fields
  /** The protocol that the client asks to switch to. */
  readonly upgrade: string | undefined
  /** The client connection of the request, if the node names it. */
  readonly connectionId: string | undefined
  /** Whether the request has credentials that log a user in to the connection. */
  readonly hasBoundAuth: boolean
  readonly isIdempotent: boolean
  /** Of a request that is recorded. */
  readonly trace: ServiceTrace | undefined
}

/** A notice in the form of a head: a client connection has ended. */
export interface ConnectionOver {
  readonly kind: 'connection-over'
  readonly connectionId: string
}

/** The inputs of a request to a service, beside its head. */
export interface ReadOptions {
  /** Precedes every request's path. */
  readonly basePath: string
  readonly tracer: Pick<ServiceTracer, 'begin'>
  readonly rewrite?: HeadRewrite | undefined
}

const LEAVES_BASE = badRequest('the request could leave the path of the service')

/** Reads the head of a stream, or refuses it. */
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

/** After an upgrade to HTTP/2 or TLS (RFC 2817) the client would write its own paths. */
function mayLeaveBase(target: string, upgrade = ''): boolean {
  if (/(?:^|,)\s*(?:h2|http|tls)/i.test(upgrade)) return true
  return target !== '*' && readPath(target) === ANY_PATH
}

/** In any spelling: CGI turns the signs in a name into one (RFC 3875 §4.1.18). */
function withoutPathFields(fields: Readonly<Fields>): Fields {
  const usual = (name: string): string => name.toLowerCase().replaceAll(/[^a-z\d]/g, '-')
  return fields.filter((_, i) => !PATH_FIELDS.includes(usual(fields[i - (i % 2)] as string)))
}

/** Removes the client connection's id from the head, so that it reaches no service and no log. */
function takeConnectionId(head: RequestHead): string | undefined {
  const id = fieldValue(head.fields, CONNECTION_ID_FIELD)
  if (id === undefined) return undefined
  head.fields = withoutField(head.fields, CONNECTION_ID_FIELD)
  // A node of an earlier build passes on a field that a client sent.
  return isConnectionId(id) ? id : undefined
}

/** Who sent the request. The node writes one X-Forwarded-For, and adds its last address itself. */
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

/** HTTP/1.1 has a length or trailers. The length stays, unless the client announces trailers. */
export function isSentInChunks({ framing, fields }: ServiceRequest): boolean {
  if (framing.kind !== 'length') return framing.kind === 'chunked'
  return framing.hasTrailers === true && fieldValue(fields, 'trailer') !== undefined
}

/**
 * The head for an HTTP/1.1 service, as Latin-1 text, for a connection that stays open for the next
 * request.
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
