import { FIRST_RELAY_VERSION } from '#core/routing-table/node.ts'
import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import { ENCODED_PROXY_HEADER_BYTES_MAX } from '#core/first-bytes/proxy-header.ts'
import {
  CALLER_HEADER_BYTES_MAX,
  decodeCallerHeader,
  encodeCallerHeader,
} from '#io/mux/caller-header.ts'
import { assert } from '#std/assert.ts'
import type { SpanContext } from '#io/tracing/trace-context.ts'
import type { CallPreamble } from '../rpc/call-handlers.ts'
import { ROUTE_KEY_BYTES_MAX } from '#io/net/endpoint-id.ts'
import type { TrafficKind } from '../../base/upstreams/upstream.ts'
import {
  decodePathRequest,
  encodePathRequest,
  PATH_REQUEST_BYTES_MAX,
  type PathRequest,
} from '#io/mux/resume/path-request.ts'

/**
 * The header at the start of a relayed stream. It lets the receiving node route the request without
 * parsing HTTP.
 */
export interface RelayPreamble {
  readonly routeKey: RouteKey
  /** The tenant ID, or '' for the default tenant. */
  readonly tenantId: string
  /**
   * The client's address, used for per-client buffer accounting on the receiving node. Truncated to
   * 255 bytes.
   */
  readonly clientAddress: string
  readonly kind: TrafficKind
  /** Set if the request uses connection-based authentication, which pins it to one tunnel. */
  readonly pinning?: RelayedPin | undefined
  /** The parent span, if the request is sampled for tracing. */
  readonly trace?: SpanContext | undefined
  /**
   * Restricts the request to one listener (see LocalUpstream.listenerId). If unset, any listener
   * may get it.
   */
  readonly listenerId?: string | undefined
  /** The PROXY protocol header that identifies the client to the service. */
  readonly proxyHeader?: Uint8Array | undefined
  /** Whether the request is encoded for a listener that supports `late-trailers`. */
  readonly hasLateTrailers?: boolean | undefined
  /** Whether the connection starts with a header that names its target host and port. */
  readonly hasTarget?: boolean | undefined
  /** Offers to make the connection resumable, or resumes one. */
  readonly pathRequest?: PathRequest | undefined
  /** The name of the caller that the entry node authenticated. Requires CALLER_VERSION. */
  readonly verifiedCaller?: string | undefined
}

/**
 * Tells the receiving node how to pin a request that uses connection-based authentication:
 *
 * - first: the request starts authentication. It may use any tunnel whose agent isolates client
 *   connections.
 * - pinned: the request must use the same tunnel as earlier requests on the client connection, or
 *   be refused.
 * - over: the client connection has closed, so the pin is released. No request follows.
 * - single: the request must not leave any state bound to the client connection.
 */
export type RelayedPin =
  | { readonly step: 'first' | 'pinned' | 'over'; readonly connectionId: string }
  | { readonly step: 'single'; readonly connectionId?: undefined }

/** The version of a preamble that ends with a caller header. All others have the first version. */
const CALLER_VERSION = 2

/**
 * The highest preamble version that this node supports and gossips (see RELAY_VERSION_KEY in
 * core/routing-table/node.ts).
 */
export const RELAY_VERSION = 2
const HEADER_BYTES = 5
const STRING_FIELDS = 3
const TRAFFIC_KINDS: readonly TrafficKind[] = ['request', 'connection']

/** Kind values for pinned requests. Sent only to nodes that advertise `connection-id`. */
const PIN_KINDS = { first: 2, pinned: 3, single: 4, over: 5 } as const
const PIN_STEPS = ['first', 'pinned', 'single', 'over'] as const
const CONNECTION_ID_BYTES = 16
/** The kind value for an RPC. Sent only to nodes that advertise `node-calls`. */
const CALL_KIND = 6
/**
 * The preamble kind for a TCP connection that names its destination host and port. Sent only to
 * nodes that advertise `targets`.
 */
const TARGET_KIND = 7

/** Flag for a path request. Sent only to nodes that advertise `resumes`. */
const PATH_FLAG = 8
const KIND_MASK = 7

/** Flag for a traced request. Sent only to nodes that advertise `relays-traces`. */
const TRACED_FLAG = 16
const TRACE_ID_BYTES = 16
const TRACE_BYTES = TRACE_ID_BYTES + 8

/**
 * Flag for a request addressed to one listener. Sent only to nodes that advertise `listener-ids`.
 */
const LISTENER_FLAG = 32
const LISTENER_ID_BYTES = 16

/**
 * Flag for a TCP connection with a PROXY header. Sent only to nodes that advertise `proxy-headers`.
 */
const PROXY_HEADER_FLAG = 64

/** Flag for an HTTP/2 request. Sent only to nodes that advertise `late-trailers`. */
const LATE_TRAILERS_FLAG = 128

/** The maximum length of a string field, since its length is encoded in one byte. */
const STRING_BYTES_MAX = ROUTE_KEY_BYTES_MAX

/** The maximum size of a preamble. */
export const PREAMBLE_BYTES_MAX =
  HEADER_BYTES +
  STRING_FIELDS * STRING_BYTES_MAX +
  CONNECTION_ID_BYTES +
  TRACE_BYTES +
  LISTENER_ID_BYTES +
  PATH_REQUEST_BYTES_MAX +
  CALLER_HEADER_BYTES_MAX +
  1 +
  ENCODED_PROXY_HEADER_BYTES_MAX

/**
 * Encodes a preamble:
 *
 *      0         1      2      3      4        5
 *     ┌─────────┬──────┬──────┬──────┬────────┬─────────┬────────┬────────┐
 *     │ version │ endp │ ten  │ addr │ kind   │ endpoint│ tenant │ address│
 *     └─────────┴──────┴──────┴──────┴────────┴─────────┴────────┴────────┘
 *                lengths in bytes               UTF-8
 *
 * Optional fields follow, in this order:
 *
 * - for kinds 2, 3 and 5: the client connection ID (16 bytes)
 * - with flag 16: the trace ID (16 bytes) and the span ID (8 bytes)
 * - with flag 32: the listener ID (16 bytes)
 * - with flag 64: a PROXY header, prefixed with its length (1 byte)
 * - with flag 8: a path request (io/mux/resume/path-request.ts)
 * - in version 2: a caller header (io/mux/caller-header.ts)
 */
export function encodePreamble(preamble: RelayPreamble): Uint8Array {
  const endpointBytes = Buffer.from(preamble.routeKey)
  const tenantBytes = Buffer.from(preamble.tenantId)
  const longestLength = Math.max(endpointBytes.length, tenantBytes.length)
  assert(longestLength <= STRING_BYTES_MAX, 'the route key and tenant ID must fit in the preamble')
  const address = Buffer.from(preamble.clientAddress).subarray(0, STRING_BYTES_MAX)
  const strings = [endpointBytes, tenantBytes, address]
  const { trace, pinning, listenerId, proxyHeader, pathRequest, verifiedCaller } = preamble
  const flags =
    (pathRequest === undefined ? 0 : PATH_FLAG) +
    (trace === undefined ? 0 : TRACED_FLAG) +
    (listenerId === undefined ? 0 : LISTENER_FLAG) +
    (proxyHeader === undefined ? 0 : PROXY_HEADER_FLAG) +
    (preamble.hasLateTrailers === true ? LATE_TRAILERS_FLAG : 0)
  const header = [
    verifiedCaller === undefined ? FIRST_RELAY_VERSION : CALLER_VERSION,
    ...strings.map(({ length }) => length),
    encodeKind(preamble) + flags,
  ]
  const traceIds = trace === undefined ? '' : trace.traceId + trace.spanId
  const ids = (pinning?.connectionId ?? '') + traceIds + (listenerId ?? '')
  const proxyField = proxyHeader === undefined ? [] : [Buffer.of(proxyHeader.length), proxyHeader]
  const fields = [Buffer.from(header), ...strings, Buffer.from(ids, 'hex'), ...proxyField]
  if (pathRequest !== undefined) fields.push(encodePathRequest(pathRequest))
  if (verifiedCaller !== undefined) fields.push(encodeCallerHeader(verifiedCaller))
  return Buffer.concat(fields)
}

/**
 * Encodes an RPC preamble. The RPC name goes in the endpoint field and the caller's ID in the
 * tenant field.
 */
export function encodeCallPreamble({ name, callerId }: CallPreamble): Uint8Array {
  const strings = [Buffer.from(name), Buffer.from(callerId)]
  assert(
    strings.every(({ length }) => length <= STRING_BYTES_MAX),
    'RPC names and node IDs must fit in the preamble',
  )
  const header = [FIRST_RELAY_VERSION, ...strings.map(({ length }) => length), 0, CALL_KIND]
  return Buffer.concat([Buffer.from(header), ...strings])
}

function encodeKind({ kind, pinning, hasTarget }: RelayPreamble): number {
  if (hasTarget === true) return TARGET_KIND
  return pinning === undefined ? TRAFFIC_KINDS.indexOf(kind) : PIN_KINDS[pinning.step]
}

function decodePin(kind: number, id: Uint8Array): RelayedPin | undefined {
  const step = PIN_STEPS[kind - PIN_KINDS.first]
  if (step === undefined || step === 'single') return step && { step }
  return { step, connectionId: toHex(id) }
}

function toHex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

function hasConnectionId(kind: number): boolean {
  return kind >= PIN_KINDS.first && kind <= PIN_KINDS.over && kind !== PIN_KINDS.single
}

function decodeTrace(bytes: Uint8Array): SpanContext {
  const ids = toHex(bytes)
  return { traceId: ids.slice(0, 2 * TRACE_ID_BYTES), spanId: ids.slice(2 * TRACE_ID_BYTES) }
}

export type PreambleDecodeResult =
  | { readonly kind: 'more' }
  | { readonly kind: 'preamble'; readonly preamble: RelayPreamble; readonly byteLength: number }
  | { readonly kind: 'call'; readonly call: CallPreamble; readonly byteLength: number }
  | { readonly kind: 'violation' }

/** Decodes the preamble at the start of `bytes`. The client's request follows it. */
export function decodePreamble(bytes: Uint8Array): PreambleDecodeResult {
  const result = decodeFirstVersionFields(bytes)
  if (result.kind !== 'preamble' || bytes[0] !== CALLER_VERSION) return result
  const header = decodeCallerHeader(bytes.subarray(result.byteLength))
  if (typeof header === 'string') return { kind: header }
  const preamble = { ...result.preamble, verifiedCaller: header.caller }
  return { kind: 'preamble', preamble, byteLength: result.byteLength + header.byteLength }
}

function decodeFirstVersionFields(bytes: Uint8Array): PreambleDecodeResult {
  const result = decodeRoutingFields(bytes)
  const hasPathRequest = ((bytes[HEADER_BYTES - 1] ?? 0) & PATH_FLAG) !== 0
  if (result.kind !== 'preamble' || !hasPathRequest) return result
  const path = decodePathRequest(bytes.subarray(result.byteLength))
  if (typeof path === 'string') return { kind: path }
  const preamble = { ...result.preamble, pathRequest: path.request }
  return { kind: 'preamble', preamble, byteLength: result.byteLength + path.byteLength }
}

function decodeRoutingFields(bytes: Uint8Array): PreambleDecodeResult {
  const [version, endpointLength = 0, tenantLength = 0, address = 0, kindByte = 0] = bytes
  const isTraced = (kindByte & TRACED_FLAG) !== 0
  const isForListener = (kindByte & LISTENER_FLAG) !== 0
  const hasProxyHeader = (kindByte & PROXY_HEADER_FLAG) !== 0
  const kind = kindByte & KIND_MASK
  if (version !== undefined && (version < FIRST_RELAY_VERSION || version > RELAY_VERSION))
    return { kind: 'violation' }
  const stringsEnd = HEADER_BYTES + endpointLength + tenantLength + address
  const idEnd = stringsEnd + (hasConnectionId(kind) ? CONNECTION_ID_BYTES : 0)
  const traceEnd = idEnd + (isTraced ? TRACE_BYTES : 0)
  const listenerEnd = traceEnd + (isForListener ? LISTENER_ID_BYTES : 0)
  const byteLength = listenerEnd + (hasProxyHeader ? 1 + (bytes[listenerEnd] ?? 0) : 0)
  if (bytes.length < HEADER_BYTES || bytes.length < byteLength) return { kind: 'more' }
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, byteLength)
  const readString = (start: number, length: number): string =>
    buffer.toString('utf8', start, start + length)
  const tenantId = readString(HEADER_BYTES + endpointLength, tenantLength)
  if (kind === CALL_KIND) {
    const call = { name: readString(HEADER_BYTES, endpointLength), callerId: tenantId }
    return { kind: 'call', call, byteLength }
  }
  const preamble = {
    routeKey: asRouteKey(readString(HEADER_BYTES, endpointLength)),
    tenantId,
    clientAddress: readString(HEADER_BYTES + endpointLength + tenantLength, address),
    kind: kind === TARGET_KIND ? 'connection' : (TRAFFIC_KINDS[kind] ?? 'request'),
    hasTarget: kind === TARGET_KIND ? true : undefined,
    pinning: decodePin(kind, bytes.subarray(stringsEnd, idEnd)),
    trace: isTraced ? decodeTrace(bytes.subarray(idEnd, traceEnd)) : undefined,
    listenerId: isForListener ? toHex(bytes.subarray(traceEnd, listenerEnd)) : undefined,
    proxyHeader: hasProxyHeader
      ? Uint8Array.from(bytes.subarray(listenerEnd + 1, byteLength))
      : undefined,
    hasLateTrailers: (kindByte & LATE_TRAILERS_FLAG) === 0 ? undefined : true,
  }
  return { kind: 'preamble', preamble, byteLength }
}

/**
 * The status byte at the start of a relayed response.
 *
 * - `taken`: an upstream on the receiving node accepted the request.
 * - `path`: like `taken`, and the stream is a path of a resumable connection.
 * - `refused`: no upstream on that node accepted the request.
 * - `declined`: the upstream failed to connect to its service.
 * - `sibling`: like `declined`, but that node has another upstream to retry on.
 * - `forbidden`: the request is not allowed on any upstream.
 *
 * The last three may be followed by a reason string. Before the status byte, `Stream.confirm`
 * reports that the upstream is overloaded.
 */
export const RelayVerdict = {
  taken: 0,
  refused: 1,
  declined: 2,
  sibling: 3,
  forbidden: 4,
  path: 5,
} as const
export type RelayVerdict = (typeof RelayVerdict)[keyof typeof RelayVerdict]

/** Follows the status `refused` if the node has another upstream to retry on. */
export const RETRY_HERE = 'retry'
