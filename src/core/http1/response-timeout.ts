import { type RawHeaders, headerValue } from '../http/headers.ts'

/** The agent's default timeout for the start of a response. */
export const AGENT_TIMEOUT_MS = 120_000
/**
 * The margin by which a node's timeout exceeds the agent's, so that the agent's more specific error
 * arrives first.
 */
const NODE_TIMEOUT_MARGIN_MS = 10_000
export const NODE_TIMEOUT_MS = AGENT_TIMEOUT_MS + NODE_TIMEOUT_MARGIN_MS

/** Upper bound for a client-requested timeout. */
const GRPC_TIMEOUT_MAX_MS = 3_600_000

/** The `grpc-timeout` format: up to eight digits and a unit ("gRPC over HTTP2", Requests). */
const GRPC_TIMEOUT = /^(\d{1,8})([HMSmun])$/
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}

/**
 * Returns the agent's response timeout for a request. `configuredMs` is the `timeout` setting. A
 * `grpc-timeout` header can extend the default timeout, but not a custom one.
 */
export function agentTimeoutMs(configuredMs: number, headers: Readonly<RawHeaders>): number {
  return configuredMs === AGENT_TIMEOUT_MS
    ? Math.max(configuredMs, parseGrpcTimeoutMs(headers))
    : configuredMs
}

/**
 * Returns the node's response timeout for a request. `configuredMs` is the `proxy.timeout` setting.
 * A `grpc-timeout` header can extend the default timeout, but not a custom one.
 */
export function nodeTimeoutMs(configuredMs: number, headers: Readonly<RawHeaders>): number {
  if (configuredMs !== NODE_TIMEOUT_MS) return configuredMs
  return Math.max(configuredMs, parseGrpcTimeoutMs(headers) + NODE_TIMEOUT_MARGIN_MS)
}

/**
 * Parses the request's `grpc-timeout` header. Returns 0 if it is missing or invalid. The header can
 * only extend a timeout: the client enforces its own deadline, and must not be able to make a
 * service appear to time out.
 */
function parseGrpcTimeoutMs(headers: Readonly<RawHeaders>): number {
  const value = headerValue(headers, 'grpc-timeout')
  if (value === undefined) return 0
  const [, count = '0', unit = ''] = GRPC_TIMEOUT.exec(value) ?? []
  return Math.min(Math.ceil(Number(count) * (UNIT_MS[unit] ?? 0)), GRPC_TIMEOUT_MAX_MS)
}
