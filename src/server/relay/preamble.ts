import { asRouteKey, type RouteKey } from '../../cluster/route-key.ts'
import { PROXY_HEADER_BYTES_WRITTEN } from '../../first-bytes/proxy-header.ts'
import { assert } from '../../std/assert.ts'
import type { SpanContext } from '../../tracing/trace-context.ts'
import type { CallPreamble } from '../rpc/call-handlers.ts'
import { ROUTE_KEY_BYTES_MAX } from '../../net/endpoint-id.ts'
import type { CarriedKind } from '../upstreams/upstream.ts'

/**
 * The header at the start of a relayed stream. It lets the owner route the request without parsing
 * HTTP.
 */
export interface RelayPreamble {
  readonly routeKey: RouteKey
  /** The tenant ID, or '' for the default tenant. */
  readonly tenantId: string
  /** The client that the owner charges buffered bytes to. Truncated to 255 bytes. */
  readonly clientAddress: string
  readonly kind: CarriedKind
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
}

/**
 * Tells the owner how to pin a request that uses connection-based authentication:
 *
 * - first: authentication starts, on any tunnel whose agent keeps client connections separate.
 * - pinned: authentication has started. The request must use the same tunnel as the connection's
 *   earlier requests, or be refused.
 * - over: the client connection has closed, and no request follows.
 * - single: no state may be bound to the client connection.
 */
export type RelayedPin =
  | { readonly step: 'first' | 'pinned' | 'over'; readonly connectionId: string }
  | { readonly step: 'single'; readonly connectionId?: undefined }

/**
 * The preamble version that this node supports and gossips (see RELAY_VERSION_KEY in
 * cluster/node.ts).
 */
export const RELAY_VERSION = 1
const HEADER_BYTES = 5
const TEXTS = 3
const KINDS: readonly CarriedKind[] = ['request', 'connection']

/** Kind values for pinned requests. Sent only to nodes that advertise `connection-id`. */
const PIN_KINDS = { first: 2, pinned: 3, single: 4, over: 5 } as const
const PIN_STEPS = ['first', 'pinned', 'single', 'over'] as const
const CONNECTION_ID_BYTES = 16
/** The kind value for an RPC. Sent only to nodes that advertise `node-calls`. */
const CALL_KIND = 6
/** The kind value for a connection with a target. Sent only to nodes that advertise `targets`. */
const TARGET_KIND = 7

/** Flag for a traced request. Sent only to nodes that advertise `relays-traces`. */
const TRACED = 16
const TRACE_ID_BYTES = 16
const TRACE_BYTES = TRACE_ID_BYTES + 8

/**
 * Flag for a request addressed to one listener. Sent only to nodes that advertise `listener-ids`.
 */
const FOR_LISTENER = 32
const LISTENER_ID_BYTES = 16

/**
 * Flag for a TCP connection with a PROXY header. Sent only to nodes that advertise `proxy-headers`.
 */
const PROXIED = 64

/** Flag for an HTTP/2 request. Sent only to nodes that advertise `late-trailers`. */
const LATE_TRAILERS = 128

/** The maximum length of a string field, since its length is encoded in one byte. */
const TEXT_BYTES_MAX = ROUTE_KEY_BYTES_MAX

/** The maximum size of a preamble. */
export const PREAMBLE_BYTES_MAX =
  HEADER_BYTES +
  TEXTS * TEXT_BYTES_MAX +
  CONNECTION_ID_BYTES +
  TRACE_BYTES +
  LISTENER_ID_BYTES +
  1 +
  PROXY_HEADER_BYTES_WRITTEN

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
 */
export function encodePreamble(preamble: RelayPreamble): Uint8Array {
  const endpoint = Buffer.from(preamble.routeKey)
  const tenant = Buffer.from(preamble.tenantId)
  const longest = Math.max(endpoint.length, tenant.length)
  assert(longest <= TEXT_BYTES_MAX, 'route key and tenant ID lengths must have been validated on input')
  const address = Buffer.from(preamble.clientAddress).subarray(0, TEXT_BYTES_MAX)
  const texts = [endpoint, tenant, address]
  const { trace, pinning, listenerId, proxyHeader } = preamble
  const bits =
    (trace === undefined ? 0 : TRACED) +
    (listenerId === undefined ? 0 : FOR_LISTENER) +
    (proxyHeader === undefined ? 0 : PROXIED) +
    (preamble.hasLateTrailers === true ? LATE_TRAILERS : 0)
  const header = [RELAY_VERSION, ...texts.map(({ length }) => length), kindOf(preamble) + bits]
  const traceIds = trace === undefined ? '' : trace.traceId + trace.spanId
  const ids = (pinning?.connectionId ?? '') + traceIds + (listenerId ?? '')
  const last = proxyHeader === undefined ? [] : [Buffer.of(proxyHeader.length), proxyHeader]
  return Buffer.concat([Buffer.from(header), ...texts, Buffer.from(ids, 'hex'), ...last])
}

/**
 * Encodes an RPC preamble. The RPC name goes in the endpoint field and the caller's ID in the
 * tenant field.
 */
export function encodeCallPreamble({ name, callerId }: CallPreamble): Uint8Array {
  const texts = [Buffer.from(name), Buffer.from(callerId)]
  assert(
    texts.every(({ length }) => length <= TEXT_BYTES_MAX),
    'RPC names and node IDs must fit in the preamble',
  )
  const header = [RELAY_VERSION, ...texts.map(({ length }) => length), 0, CALL_KIND]
  return Buffer.concat([Buffer.from(header), ...texts])
}

function kindOf({ kind, pinning, hasTarget }: RelayPreamble): number {
  if (hasTarget === true) return TARGET_KIND
  return pinning === undefined ? KINDS.indexOf(kind) : PIN_KINDS[pinning.step]
}

function pinOf(kind: number, id: Uint8Array): RelayedPin | undefined {
  const step = PIN_STEPS[kind - PIN_KINDS.first]
  if (step === undefined || step === 'single') return step && { step }
  return { step, connectionId: hexOf(id) }
}

function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

function hasConnectionId(kind: number): boolean {
  return kind >= PIN_KINDS.first && kind <= PIN_KINDS.over && kind !== PIN_KINDS.single
}

function traceOf(bytes: Uint8Array): SpanContext {
  const ids = hexOf(bytes)
  return { traceId: ids.slice(0, 2 * TRACE_ID_BYTES), spanId: ids.slice(2 * TRACE_ID_BYTES) }
}

export type PreambleProgress =
  | { readonly kind: 'more' }
  | { readonly kind: 'preamble'; readonly preamble: RelayPreamble; readonly byteLength: number }
  | { readonly kind: 'call'; readonly call: CallPreamble; readonly byteLength: number }
  | { readonly kind: 'violation' }

/** Decodes the preamble at the start of `bytes`. The client's request follows it. */
export function decodePreamble(bytes: Uint8Array): PreambleProgress {
  const [version, endpoint = 0, tenant = 0, address = 0, written = 0] = bytes
  const isTraced = (written & TRACED) !== 0
  const isForListener = (written & FOR_LISTENER) !== 0
  const isProxied = (written & PROXIED) !== 0
  const kind = written & ~(TRACED | FOR_LISTENER | PROXIED | LATE_TRAILERS)
  if (version !== undefined && version !== RELAY_VERSION) return { kind: 'violation' }
  const textsEnd = HEADER_BYTES + endpoint + tenant + address
  const idEnd = textsEnd + (hasConnectionId(kind) ? CONNECTION_ID_BYTES : 0)
  const traceEnd = idEnd + (isTraced ? TRACE_BYTES : 0)
  const listenerEnd = traceEnd + (isForListener ? LISTENER_ID_BYTES : 0)
  const byteLength = listenerEnd + (isProxied ? 1 + (bytes[listenerEnd] ?? 0) : 0)
  if (bytes.length < HEADER_BYTES || bytes.length < byteLength) return { kind: 'more' }
  const text = (start: number, length: number): string =>
    Buffer.from(bytes.subarray(start, start + length)).toString('utf8')
  const tenantId = text(HEADER_BYTES + endpoint, tenant)
  if (kind === CALL_KIND) {
    const call = { name: text(HEADER_BYTES, endpoint), callerId: tenantId }
    return { kind: 'call', call, byteLength }
  }
  const preamble = {
    routeKey: asRouteKey(text(HEADER_BYTES, endpoint)),
    tenantId,
    clientAddress: text(HEADER_BYTES + endpoint + tenant, address),
    kind: kind === TARGET_KIND ? 'connection' : (KINDS[kind] ?? 'request'),
    hasTarget: kind === TARGET_KIND ? true : undefined,
    pinning: pinOf(kind, bytes.subarray(textsEnd, idEnd)),
    trace: isTraced ? traceOf(bytes.subarray(idEnd, traceEnd)) : undefined,
    listenerId: isForListener ? hexOf(bytes.subarray(traceEnd, listenerEnd)) : undefined,
    proxyHeader: isProxied
      ? Uint8Array.from(bytes.subarray(listenerEnd + 1, byteLength))
      : undefined,
    hasLateTrailers: (written & LATE_TRAILERS) === 0 ? undefined : true,
  }
  return { kind: 'preamble', preamble, byteLength }
}

/**
 * The first byte of a relayed response, which says whether an upstream on the owner accepted the
 * request.
 *
 * - `declined`: the upstream cannot reach its service.
 * - `sibling`: like `declined`, but another upstream on that node may be able to.
 * - `forbidden`: no upstream may have the request. Older nodes treat this as `refused`.
 *
 * These three may be followed by a reason string, which older nodes do not read.
 */
export const RelayVerdict = { taken: 0, refused: 1, declined: 2, sibling: 3, forbidden: 4 } as const
export type RelayVerdict = (typeof RelayVerdict)[keyof typeof RelayVerdict]
