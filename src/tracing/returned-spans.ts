import { decodeLatin1, encodeLatin1 } from '../net/http/latin1.ts'
import type { RequestAttributes } from './request-attributes.ts'
import type { Span } from './span.ts'

/**
 * A recorded request at an agent, which has two spans with the same time: `agent`, and below it
 * `service`, which is the parent of the service's own.
 */
export interface ServiceCall {
  /** The span that caused the request; '' is none. */
  readonly parentId: string
  readonly agentId: string
  readonly serviceId: string
  readonly durationMs: number
  readonly service: { readonly host: string; readonly port: number }
  /** 0 without a response. */
  readonly status: number
  /** Why the response is the agent's own, or incomplete. */
  readonly error: string | undefined
}

/** The facts about the request that the node and the agent both know. */
interface CalledRequest {
  readonly traceId: string
  readonly startMs: number
  readonly endpointId: string
  readonly method: string
}

export function spansOf(
  call: ServiceCall,
  { traceId, startMs, endpointId, method }: CalledRequest,
  attributes: RequestAttributes,
): readonly [Span, Span] {
  const { status, service, error = status >= 500 ? `status ${status}` : undefined } = call
  const endMs = startMs + call.durationMs
  const common = attributes.of({ endpointId, method, status })
  return [
    {
      traceId,
      spanId: call.agentId,
      parentId: call.parentId,
      name: 'agent',
      kind: 'server',
      startMs,
      endMs,
      common,
      attributes: {},
      error,
    },
    {
      traceId,
      spanId: call.serviceId,
      parentId: call.agentId,
      name: 'service',
      kind: 'client',
      startMs,
      endMs,
      common,
      attributes: { 'server.address': service.host, 'server.port': service.port },
      error,
    },
  ]
}

/** The longest line, with its end. */
export const RETURNED_BYTES_MAX = 2_048
const ERROR_MAX = 256
const LF = 0x0a

/** The ids of the parent, the agent's span and the service's. */
const IDS = /^((?!0{16})[0-9a-f]{16})((?!0{16})[0-9a-f]{16})((?!0{16})[0-9a-f]{16})/
/** Microseconds of at most a day, status, port, host, error. */
const REST = / (\d{1,11}) (\d{1,3}) (\d{1,5}) ([!-~]{1,255}) ([^\n]{0,256})\n$/
const LINE = new RegExp(IDS.source + REST.source)

/**
 * Agents in networks that reach no collector send their spans to the node, after the response on
 * the tunnel's stream, as a line:
 *
 *     <parent><agent><service> 1250 200 3000 127.0.0.1 <error>
 *     ids of 16 digits each    µs   status  port  host
 *
 * The node knows the rest, and the agent's clock does not matter.
 */
export function formatServiceCall(call: ServiceCall): Uint8Array {
  const { parentId, agentId, serviceId, durationMs, service, status, error } = call
  const microseconds = Math.round(durationMs * 1_000)
  const ids = parentId + agentId + serviceId
  const reason = error === undefined ? '' : error.slice(0, ERROR_MAX).replaceAll('\n', ' ')
  const line = `${ids} ${microseconds} ${status} ${service.port} ${service.host} ${reason}\n`
  return encodeLatin1(line)
}

/** Reads the line of an agent, which may come in pieces and hold anything. */
export class ReturnedCall {
  private held: Uint8Array | undefined

  /** Undefined: the line is malformed. `more`: its end has not come. */
  push(bytes: Uint8Array): ServiceCall | 'more' | undefined {
    const all = this.held === undefined ? bytes : Buffer.concat([this.held, bytes])
    if (all.length > RETURNED_BYTES_MAX) return undefined
    if (all.at(-1) === LF) return parseLine(decodeLatin1(all, 0, all.length))
    this.held = Buffer.from(all)
    return 'more'
  }
}

function parseLine(line: string): ServiceCall | undefined {
  const match = LINE.exec(line)
  if (match === null) return undefined
  const [, parentId = '', agentId = '', serviceId = '', time, status, port, host = '', error] =
    match
  return {
    parentId,
    agentId,
    serviceId,
    durationMs: Number(time) / 1_000,
    service: { host, port: Number(port) },
    status: Number(status),
    error: error || undefined,
  }
}
