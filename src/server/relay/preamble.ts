import { asRouteKey, type RouteKey } from '../../cluster/route-key.ts'
import { PROXY_HEADER_BYTES_WRITTEN } from '../../first-bytes/proxy-header.ts'
import { assert } from '../../std/assert.ts'
import type { SpanContext } from '../../tracing/trace-context.ts'
import type { CallPreamble } from '../rpc/call-handlers.ts'
import { ROUTE_KEY_BYTES_MAX } from '../../net/endpoint-id.ts'
import type { CarriedKind } from '../upstreams/upstream.ts'

/** The start of a relayed stream: the owner routes the request by it without parsing HTTP. */
export interface RelayPreamble {
  readonly routeKey: RouteKey
  /** '' is the default tenant. */
  readonly tenantId: string
  /** The client that the owner counts unread bytes for; cut off after 255 bytes. */
  readonly clientAddress: string
  readonly kind: CarriedKind
  /** The request takes part in a login that belongs to the client's connection. */
  readonly pinning?: RelayedPin | undefined
  /** The request is recorded, and this span caused it. */
  readonly trace?: SpanContext | undefined
  /** The only listener that may have the request (LocalUpstream.listenerId); without it, any. */
  readonly listenerId?: string | undefined
  /** The header that names the client to services with the PROXY protocol. */
  readonly proxyHeader?: Uint8Array | undefined
  /** The request is written for a listener with `late-trailers`. */
  readonly hasLateTrailers?: boolean | undefined
  /** The connection begins with the header of its target. */
  readonly hasTarget?: boolean | undefined
}

/**
 * The part of the owner of the endpoint in such a login:
 *
 * - first: the login begins, at any tunnel whose agent keeps logins apart;
 * - pinned: the login was begun; the request goes to the tunnel of the connection's earlier
 *   requests, or is refused;
 * - over: the client's connection has ended; no request follows;
 * - single: nothing may be bound to the client's connection.
 */
export type RelayedPin =
  | { readonly step: 'first' | 'pinned' | 'over'; readonly connectionId: string }
  | { readonly step: 'single'; readonly connectionId?: undefined }

/** The version that this node reads, and gossips (cluster/node.ts, RELAY_VERSION_KEY). */
export const RELAY_VERSION = 1
const HEADER_BYTES = 5
const TEXTS = 3
const KINDS: readonly CarriedKind[] = ['request', 'connection']

/** Kinds of requests beyond those; only for nodes that announced the feature `connection-id`. */
const PIN_KINDS = { first: 2, pinned: 3, single: 4, over: 5 } as const
const PIN_STEPS = ['first', 'pinned', 'single', 'over'] as const
const CONNECTION_ID_BYTES = 16
/** A call; only for nodes that announced `node-calls`. */
const CALL_KIND = 6
/** A connection with a target; only for nodes that announced `targets`. */
const TARGET_KIND = 7

/** Added to the kind of a recorded request; only for nodes that announced `relays-traces`. */
const TRACED = 16
const TRACE_ID_BYTES = 16
const TRACE_BYTES = TRACE_ID_BYTES + 8

/** Added to the kind of a request for one listener; only for nodes that read `listener-ids`. */
const FOR_LISTENER = 32
const LISTENER_ID_BYTES = 16

/** Added to the kind of a TCP connection; only for nodes that announced `proxy-headers`. */
const PROXIED = 64

/** Added to the kind of an HTTP/2 request; only for nodes that announced `late-trailers`. */
const LATE_TRAILERS = 128

/** The longest text: its length is one byte. */
const TEXT_BYTES_MAX = ROUTE_KEY_BYTES_MAX

/** The largest preamble there is. */
export const PREAMBLE_BYTES_MAX =
  HEADER_BYTES +
  TEXTS * TEXT_BYTES_MAX +
  CONNECTION_ID_BYTES +
  TRACE_BYTES +
  LISTENER_ID_BYTES +
  1 +
  PROXY_HEADER_BYTES_WRITTEN

/**
 *      0         1      2      3      4        5
 *     ┌─────────┬──────┬──────┬──────┬────────┬─────────┬────────┬────────┐
 *     │ version │ endp │ ten  │ addr │ kind   │ endpoint│ tenant │ address│
 *     └─────────┴──────┴──────┴──────┴────────┴─────────┴────────┴────────┘
 *                lengths in bytes               UTF-8
 *
 * After that, for the kinds 2, 3 and 5, the 16 bytes of the client connection's id. After that,
 * for a kind with the bit 16, the ids of the trace (16 bytes) and of the span (8) of the request.
 * After that, for a kind with the bit 32, the id of the listener that the request is for (16
 * bytes). Last, for a kind with the bit 64, a PROXY header after its length (1 byte).
 */
export function encodePreamble(preamble: RelayPreamble): Uint8Array {
  const endpoint = Buffer.from(preamble.routeKey)
  const tenant = Buffer.from(preamble.tenantId)
  const longest = Math.max(endpoint.length, tenant.length)
  assert(longest <= TEXT_BYTES_MAX, 'names that are routed were measured where they came in')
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

/** The name of the call is in the place of the endpoint, the calling node in that of the tenant. */
export function encodeCallPreamble({ name, callerId }: CallPreamble): Uint8Array {
  const texts = [Buffer.from(name), Buffer.from(callerId)]
  assert(
    texts.every(({ length }) => length <= TEXT_BYTES_MAX),
    'names of calls and nodes are short',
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

/** Reads the preamble at the start of `bytes`; the client's request follows it. */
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
 * The first byte of a relayed response: whether an upstream of the owner took the request.
 * `declined`: the upstream cannot reach its service; `sibling`: another upstream there may.
 * `forbidden`: no upstream is to have it; older nodes take this for `refused`. After these three
 * may follow the reason as text, which older nodes do not read.
 */
export const RelayVerdict = { taken: 0, refused: 1, declined: 2, sibling: 3, forbidden: 4 } as const
export type RelayVerdict = (typeof RelayVerdict)[keyof typeof RelayVerdict]
