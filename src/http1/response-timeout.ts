import { type Fields, fieldValue } from '../http/fields.ts'

/** How long an agent waits for the beginning of a response by default. */
export const AGENT_TIMEOUT_MS = 120_000
/** A node waits this much longer, so that the agent's reason arrives first. */
const NODE_LEAD_MS = 10_000
export const NODE_TIMEOUT_MS = AGENT_TIMEOUT_MS + NODE_LEAD_MS

/** The most that a client can ask for. */
const ASKED_MAX_MS = 3_600_000

/** At most eight digits and a unit ("gRPC over HTTP2", Requests). */
const GRPC_TIMEOUT = /^(\d{1,8})([HMSmun])$/
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}

/** How long an agent with the `timeout` of `settingMs` waits for the response to a request. */
export function agentTimeoutMs(settingMs: number, fields: Readonly<Fields>): number {
  return settingMs === AGENT_TIMEOUT_MS ? Math.max(settingMs, askedMs(fields)) : settingMs
}

/** How long a node with the `proxy.timeout` of `settingMs` waits for the response to a request. */
export function nodeTimeoutMs(settingMs: number, fields: Readonly<Fields>): number {
  if (settingMs !== NODE_TIMEOUT_MS) return settingMs
  return Math.max(settingMs, askedMs(fields) + NODE_LEAD_MS)
}

/**
 * The request's `grpc-timeout`; 0 without a valid one. It never shortens a wait: the client ends
 * its call itself, and must not be able to make a service look late.
 */
function askedMs(fields: Readonly<Fields>): number {
  const value = fieldValue(fields, 'grpc-timeout')
  if (value === undefined) return 0
  const [, count = '0', unit = ''] = GRPC_TIMEOUT.exec(value) ?? []
  return Math.min(Math.ceil(Number(count) * (UNIT_MS[unit] ?? 0)), ASKED_MAX_MS)
}
