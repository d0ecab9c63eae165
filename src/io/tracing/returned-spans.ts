import { decodeLatin1, encodeLatin1 } from '../net/http/latin1.ts'
import type { RequestAttributes } from './request-attributes.ts'
import type { Span } from './span.ts'

/**
 * A sampled request handled by an agent. It produces two spans with the same timing: `agent` and
 * its child `service`, which is the parent of the service's own spans.
 */
export interface ServiceCall {
  /** The parent span id, or empty if there is none. */
  readonly parentId: string
  readonly agentSpanId: string
  readonly serviceSpanId: string
  readonly durationMs: number
  readonly service: { readonly host: string; readonly port: number }
  /** The HTTP response status, or 0 if there was no response. */
  readonly status: number
  /**
   * The error message, if the agent sent its own error response or the service's response was
   * truncated.
   */
  readonly error: string | undefined
}

/** The request details known to both the node and the agent. */
interface TracedRequest {
  readonly traceId: string
  readonly startMs: number
  readonly endpointId: string
  readonly method: string
}

export function buildAgentSpans(
  serviceCall: ServiceCall,
  { traceId, startMs, endpointId, method }: TracedRequest,
  attributes: RequestAttributes,
): readonly [Span, Span] {
  const { status, service, error = status >= 500 ? `status ${status}` : undefined } = serviceCall
  const endMs = startMs + serviceCall.durationMs
  const sharedAttributes = attributes.get({ endpointId, method, status })
  return [
    {
      traceId,
      spanId: serviceCall.agentSpanId,
      parentId: serviceCall.parentId,
      name: 'agent',
      kind: 'server',
      startMs,
      endMs,
      sharedAttributes,
      attributes: {},
      error,
    },
    {
      traceId,
      spanId: serviceCall.serviceSpanId,
      parentId: serviceCall.agentSpanId,
      name: 'service',
      kind: 'client',
      startMs,
      endMs,
      sharedAttributes,
      attributes: { 'server.address': service.host, 'server.port': service.port },
      error,
    },
  ]
}

/** Maximum line length, including the newline. */
export const SPAN_LINE_BYTES_MAX = 2_048
const ERROR_LENGTH_MAX = 256
const LF = 0x0a

/** Matches the ids of the parent span, the agent span and the service span. */
const IDS_PATTERN = /^((?!0{16})[0-9a-f]{16})((?!0{16})[0-9a-f]{16})((?!0{16})[0-9a-f]{16})/
/** Matches the duration in microseconds (up to a day), status, port, host and error. */
const DETAILS_PATTERN = / (\d{1,11}) (\d{1,3}) (\d{1,5}) ([!-~]{1,255}) ([^\n]{0,256})\n$/
const LINE_PATTERN = new RegExp(IDS_PATTERN.source + DETAILS_PATTERN.source)

/**
 * Encodes an agent's spans as a single line. An agent that cannot reach a collector sends this line
 * to the node on the tunnel stream, after the response:
 *
 *     <parent><agent><service> 1250 200 3000 127.0.0.1 <error>
 *     ids of 16 digits each    µs   status  port  host
 *
 * The node already knows the remaining details. The line has a duration but no timestamp, so clock
 * skew on the agent does not matter.
 */
export function formatServiceCall(serviceCall: ServiceCall): Uint8Array {
  const { parentId, agentSpanId, serviceSpanId, durationMs, service, status, error } = serviceCall
  const microseconds = Math.round(durationMs * 1_000)
  const ids = parentId + agentSpanId + serviceSpanId
  const reason = error === undefined ? '' : error.slice(0, ERROR_LENGTH_MAX).replaceAll('\n', ' ')
  const line = `${ids} ${microseconds} ${status} ${service.port} ${service.host} ${reason}\n`
  return encodeLatin1(line)
}

/**
 * Incrementally parses the line sent by an agent. The input is untrusted and may arrive in chunks.
 */
export class ServiceCallParser {
  private partialLine: Uint8Array | undefined

  /** Returns the parsed call, `more` if the line is incomplete, or undefined if it is malformed. */
  push(bytes: Uint8Array): ServiceCall | 'more' | undefined {
    const line = this.partialLine === undefined ? bytes : Buffer.concat([this.partialLine, bytes])
    if (line.length > SPAN_LINE_BYTES_MAX) return undefined
    if (line.at(-1) === LF) return parseLine(decodeLatin1(line, 0, line.length))
    this.partialLine = Buffer.from(line)
    return 'more'
  }
}

function parseLine(line: string): ServiceCall | undefined {
  const match = LINE_PATTERN.exec(line)
  if (match === null) return undefined
  const [
    ,
    parentId = '',
    agentSpanId = '',
    serviceSpanId = '',
    time,
    status,
    port,
    host = '',
    error,
  ] = match
  return {
    parentId,
    agentSpanId,
    serviceSpanId,
    durationMs: Number(time) / 1_000,
    service: { host, port: Number(port) },
    status: Number(status),
    error: error || undefined,
  }
}
