import { REQUESTS_MAX } from './request-history.ts'

/** A listener as the page shows it. */
export interface ListenerDocument {
  readonly endpoint_id: string
  /** The address of the service. */
  readonly service: string
  /** The nodes that its tunnels lead to. */
  readonly nodes: readonly { readonly id: string; readonly rtt_ms: number }[]
  readonly connected: boolean
  /** Whether the service can be reached; missing before the first request. */
  readonly service_up?: boolean
  /** The URL or the command with which clients reach the endpoint. */
  readonly access: string
}

/** A request as the page shows it; values that carry credentials are left out. */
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
  /** The id of the request that this one repeats. */
  readonly repeats?: number
  /** Why it cannot be repeated. */
  readonly obstacle?: string
  readonly request_headers: Readonly<Record<string, readonly string[]>>
  readonly response_headers: Readonly<Record<string, readonly string[]>>
}

export interface AgentDocument {
  readonly version: string
  readonly listeners: readonly ListenerDocument[]
  /** The newest first. */
  readonly requests: readonly PastRequestDocument[]
}

/** The outcome of a request to repeat another one. */
export type RepeatOutcome =
  | { readonly request: PastRequestDocument }
  | { readonly status: 404 | 409; readonly error: string }

/** The other processes of an agent with several. */
export interface OtherAgents {
  documents(): Promise<readonly AgentDocument[]>
  repeat(requestId: number): Promise<RepeatOutcome>
}

/** The documents of an agent's processes as one; that of the first process comes first. */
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
