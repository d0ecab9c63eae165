import { REQUESTS_MAX } from './request-history.ts'

/** A listener as shown on the status page. */
export interface ListenerDocument {
  readonly endpoint_id: string
  /** The service's address. */
  readonly service: string
  /** The nodes that the listener has tunnels to. */
  readonly nodes: readonly { readonly id: string; readonly rtt_ms: number }[]
  readonly connected: boolean
  /** Whether the service is reachable. Omitted until the first request. */
  readonly service_up?: boolean
  /** The URL or command that clients use to reach the endpoint. */
  readonly access: string
}

/** A request as shown on the status page. Values that contain credentials are omitted. */
export interface PastRequestDocument {
  readonly id: number
  readonly endpoint_id: string
  readonly time: string
  readonly method: string
  readonly target: string
  readonly status: number
  readonly duration_ms: number
  readonly response_bytes: number
  readonly reason?: string
  /** If this request is a replay, the ID of the original request. */
  readonly repeats?: number
  /** Why the request cannot be replayed. Omitted if it can. */
  readonly obstacle?: string
  readonly request_headers: Readonly<Record<string, readonly string[]>>
  readonly response_headers: Readonly<Record<string, readonly string[]>>
}

export interface AgentDocument {
  readonly version: string
  readonly listeners: readonly ListenerDocument[]
  /** Recent requests, newest first. */
  readonly requests: readonly PastRequestDocument[]
}

/** The result of replaying a recorded request. */
export type RepeatOutcome =
  | { readonly request: PastRequestDocument }
  | { readonly status: 404 | 409; readonly error: string }

/** The worker processes of a multi-process agent, as seen from the primary process. */
export interface OtherAgents {
  documents(): Promise<readonly AgentDocument[]>
  repeat(requestId: number): Promise<RepeatOutcome>
}

/** Merges the status documents of an agent's processes. The primary's document must come first. */
export function mergedAgents(agents: readonly [AgentDocument, ...AgentDocument[]]): AgentDocument {
  const [first, ...others] = agents
  if (others.length === 0) return first
  const listeners = first.listeners.map((listener) => {
    const same = agents.flatMap((agent) => agent.listeners.filter((one) => isSame(one, listener)))
    return mergedListener(listener, same)
  })
  const requests = agents
    .flatMap((agent) => agent.requests)
    .toSorted((a, b) => b.time.localeCompare(a.time))
    .slice(0, REQUESTS_MAX)
  return { ...first, listeners, requests }
}

function isSame(a: ListenerDocument, b: ListenerDocument): boolean {
  return a.endpoint_id === b.endpoint_id && a.service === b.service
}

function mergedListener(
  listener: ListenerDocument,
  same: readonly ListenerDocument[],
): ListenerDocument {
  const rtts = new Map<string, number>()
  for (const { id, rtt_ms: rttMs } of same.flatMap(({ nodes }) => nodes)) {
    rtts.set(id, Math.min(rttMs, rtts.get(id) ?? rttMs))
  }
  const health = same.flatMap(({ service_up: isUp }) => isUp ?? [])
  return {
    ...listener,
    nodes: Array.from(rtts, ([id, rttMs]) => ({ id, rtt_ms: rttMs })),
    connected: same.some(({ connected }) => connected),
    ...(health.length > 0 && { service_up: !health.includes(false) }),
  }
}
