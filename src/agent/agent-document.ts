import type { BodyDocument } from './inspector/body-document.ts'
import type { CurlDocument } from './inspector/curl-command.ts'
import type { RequestEdit } from './inspector/request-edit.ts'
import { REQUESTS_MAX, RetainedRequests } from './inspector/retained-requests.ts'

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
  /** 0 while a pending request has no response. */
  readonly status: number
  readonly pending?: boolean
  /** Whether the request loaded part of a web page. Such requests are evicted early. */
  readonly asset?: boolean
  /** Whether a browser sent the request. */
  readonly browser?: boolean
  /** Whether the agent refused the request, for example for a missing password. */
  readonly rejected?: boolean
  readonly duration_ms: number
  readonly request_bytes: number
  readonly response_bytes: number
  readonly reason?: string
  /** If this request is a replay, the ID of the original request. */
  readonly repeats?: number
  readonly edited?: boolean
  /** Why the request cannot be replayed. Omitted if it can. */
  readonly obstacle?: string
  readonly request_headers: Readonly<Record<string, readonly string[]>>
  readonly response_headers: Readonly<Record<string, readonly string[]>>
}

/** The parts of a request that are loaded when the user opens it. Empty bodies are omitted. */
export interface RequestContentDocument {
  readonly request_body: BodyDocument | undefined
  readonly response_body: BodyDocument | undefined
  readonly curl: CurlDocument
  /** The request headers in the format of `RequestEdit`. */
  readonly editable_headers: string
}

export interface AgentDocument {
  readonly version: string
  readonly listeners: readonly ListenerDocument[]
  /** Recent requests, newest first. */
  readonly requests: readonly PastRequestDocument[]
}

export interface ReplayCall {
  readonly requestId: number
  readonly edit: RequestEdit
  /** If false, the result is the pending replay instead of the finished one. */
  readonly shouldWait: boolean
}

/** The result of replaying a recorded request. */
export type ReplayResult =
  | { readonly request: PastRequestDocument }
  | { readonly status: 400 | 404 | 409; readonly error: string }

/** The worker processes of a multi-process agent, as seen from the primary process. */
export interface AgentWorkers {
  getDocuments(): Promise<readonly AgentDocument[]>
  getContent(requestId: number): Promise<RequestContentDocument | undefined>
  repeat(call: ReplayCall): Promise<ReplayResult>
}

/** Merges the status documents of an agent's processes. The primary's document must come first. */
export function mergeAgentDocuments(
  agents: readonly [AgentDocument, ...AgentDocument[]],
): AgentDocument {
  const [firstAgent, ...otherAgents] = agents
  if (otherAgents.length === 0) return firstAgent
  const listeners = firstAgent.listeners.map((listener) => {
    const matches = agents.flatMap((agent) =>
      agent.listeners.filter((candidate) => isSameListener(candidate, listener)),
    )
    return mergeListenerDocuments(listener, matches)
  })
  const requests = mergeRequests(agents.flatMap((agent) => agent.requests))
  return { ...firstAgent, listeners, requests }
}

/** Applies one process's limits and eviction order to the requests of all processes. */
function mergeRequests(requests: readonly PastRequestDocument[]): PastRequestDocument[] {
  const newestFirst = requests.toSorted((a, b) => b.time.localeCompare(a.time))
  const pending: PastRequestDocument[] = []
  const finished = new RetainedRequests<PastRequestDocument>()
  for (const request of newestFirst.toReversed()) {
    const isReplayable = request.obstacle === undefined
    const isFromBrowser = request.browser === true
    if (request.pending !== true) finished.add(request, { ...request, isReplayable, isFromBrowser })
    else if (pending.length < REQUESTS_MAX) pending.push(request)
  }
  const kept = new Set([...pending, ...finished.toArray()])
  return newestFirst.filter((request) => kept.has(request))
}

function isSameListener(a: ListenerDocument, b: ListenerDocument): boolean {
  return a.endpoint_id === b.endpoint_id && a.service === b.service
}

function mergeListenerDocuments(
  listener: ListenerDocument,
  matches: readonly ListenerDocument[],
): ListenerDocument {
  const rtts = new Map<string, number>()
  for (const { id, rtt_ms: rttMs } of matches.flatMap(({ nodes }) => nodes)) {
    rtts.set(id, Math.min(rttMs, rtts.get(id) ?? rttMs))
  }
  const healthStates = matches.flatMap(({ service_up: isUp }) => isUp ?? [])
  return {
    ...listener,
    nodes: Array.from(rtts, ([id, rttMs]) => ({ id, rtt_ms: rttMs })),
    connected: matches.some(({ connected }) => connected),
    ...(healthStates.length > 0 && { service_up: !healthStates.includes(false) }),
  }
}
