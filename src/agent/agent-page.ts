import type { OutgoingHttpHeaders } from 'node:http'
import { headerValues, type RawHeaders } from '../http/headers.ts'
import { withoutHopByHop } from '../http/hop-by-hop.ts'
import { HeaderLogFilter } from '../log/header-log-filter.ts'
import type { LocalRequest, Reply } from '../net/edge/local-request.ts'
import { jsonReply, localReply, requestError } from '../net/http/local-reply.ts'
import { isLocalRequest, isCrossOriginRequest } from '../net/http/request-origin.ts'
import {
  PAGES_PATH,
  StaticPages,
  REDIRECT_TO_UI,
  type StaticFile,
} from '../net/http/static-pages.ts'
import { sendRequest } from '../net/outbound/http-request.ts'
import { describeError } from '../std/errors.ts'
import { formatHostPort } from '../std/host-port.ts'
import { VERSION } from '../std/version.ts'
import {
  mergeAgentDocuments,
  type AgentDocument,
  type ListenerDocument,
  type AgentWorkers,
  type PastRequestDocument,
  type ReplayResult,
} from './agent-document.ts'
import { formatAccessHint, formatServiceAddress } from './agent-summary.ts'
import type { ActiveListener } from './listener-set.ts'
import { getProcessIndex, type RecordedRequest, type RequestHistory } from './request-history.ts'

const REPLAY_PATH = /^requests\/(\d{1,15})\/repeat$/

const NOT_LOCAL_ERROR = requestError(
  403,
  'this page is for programs on the same machine: open it at localhost',
)

export interface AgentPageOptions {
  readonly files: Readonly<Record<string, StaticFile>>
  readonly listeners: () => readonly ActiveListener[]
  readonly history: RequestHistory
  /** The Piko URL that the agent connects to. */
  readonly connectUrl: string
  readonly workers?: AgentWorkers | undefined
}

/**
 * The agent's status page. Shows tunnels, service health and recent requests, which can be replayed
 * against the service. The page exposes full requests, so only local clients may open it.
 */
export class AgentPage {
  private readonly options: AgentPageOptions
  private readonly pages: StaticPages
  private readonly headerSelection = new HeaderLogFilter({ allowList: ['*'], blockList: [] })

  constructor(options: AgentPageOptions) {
    this.options = options
    this.pages = new StaticPages(options.files)
  }

  async respond(request: LocalRequest): Promise<Reply> {
    const [path = ''] = request.url.split('?')
    if (path === '/' || path === '/ui') return REDIRECT_TO_UI
    if (!path.startsWith(PAGES_PATH)) return localReply(404)
    if (!isLocalRequest(request) || isCrossOriginRequest(request)) return NOT_LOCAL_ERROR
    const { workers } = this.options
    const name = path.slice(PAGES_PATH.length)
    if (name === 'state') {
      const documents = (await workers?.getDocuments()) ?? []
      return jsonReply(mergeAgentDocuments([this.document(), ...documents]))
    }
    const idText = request.method === 'POST' ? REPLAY_PATH.exec(name)?.[1] : undefined
    if (idText === undefined) return this.pages.respond(request, name)
    const id = Number(idText)
    const isFromWorker = workers !== undefined && getProcessIndex(id) > 0
    const outcome = isFromWorker ? await workers.repeat(id) : await this.repeat(id)
    return 'error' in outcome
      ? requestError(outcome.status, outcome.error)
      : jsonReply(outcome.request)
  }

  /** Replays a recorded request against the service. */
  async repeat(id: number): Promise<ReplayResult> {
    const { history } = this.options
    const recordedRequest = history.get(id)
    if (recordedRequest === undefined)
      return { status: 404, error: 'the agent has forgotten this request' }
    const replayError = getReplayError(recordedRequest)
    if (replayError !== undefined) {
      return { status: 409, error: `it cannot be repeated: ${replayError}` }
    }
    return { request: this.toRequestDocument(history.add(await replayRequest(recordedRequest))) }
  }

  /** Returns this process's listeners and recent requests. */
  document(): AgentDocument {
    const { listeners, history, connectUrl } = this.options
    return {
      version: VERSION,
      listeners: listeners().map((listener) => toListenerDocument(listener, connectUrl)),
      requests: history.allRequests.map((request) => this.toRequestDocument(request)),
    }
  }

  private toRequestDocument(request: RecordedRequest): PastRequestDocument {
    const { reason, repeats } = request
    const replayError = getReplayError(request)
    return {
      id: request.id,
      endpoint_id: request.endpointId,
      time: new Date(request.timeMs).toISOString(),
      method: request.method,
      target: request.target,
      status: request.status,
      duration_ms: Math.round(request.durationMs * 10) / 10,
      response_bytes: request.responseBytes,
      ...(reason !== undefined && { reason }),
      ...(repeats !== undefined && { repeats }),
      ...(replayError !== undefined && { obstacle: replayError }),
      request_headers: this.headerSelection.read(request.headers),
      response_headers: this.headerSelection.read(request.responseHeaders),
    }
  }
}

function toListenerDocument(
  { endpointId, config, listener }: ActiveListener,
  connectUrl: string,
): ListenerDocument {
  const { tunnels, service } = listener
  return {
    endpoint_id: endpointId,
    service: formatServiceAddress(config.addr),
    nodes: tunnels.getRtts().map(({ node, rttMs }) => ({ id: node, rtt_ms: rttMs })),
    connected: tunnels.isConnected,
    ...(service?.isUp !== undefined && { service_up: service.isUp }),
    access: formatAccessHint({ config, publicUrl: tunnels.publicUrl }, connectUrl),
  }
}

const REPLAY_TIMEOUT_MS = 30_000

/** Returns the reason a request cannot be replayed, or undefined if it can. */
function getReplayError({
  body,
  isUpgrade,
  destination: { service },
}: RecordedRequest): string | undefined {
  if (isUpgrade) return 'the client asked for another protocol'
  if (body === undefined) return 'its body was too long to keep'
  return service.h2c ? 'the service speaks HTTP/2 without TLS' : undefined
}

/**
 * Sends a recorded request to the service again, as the client sent it, and reads the whole
 * response. If the service does not respond, the result is recorded as a 502.
 */
async function replayRequest(
  recordedRequest: RecordedRequest,
): Promise<Omit<RecordedRequest, 'id'>> {
  const { service, serviceTls, rewrite } = recordedRequest.destination
  const startedMs = performance.now()
  const result = {
    ...recordedRequest,
    timeMs: Date.now(),
    repeats: recordedRequest.id,
    responseBytes: 0,
  }
  const elapsedMs = () => performance.now() - startedMs
  try {
    const { method, target, headers, body } = recordedRequest
    const forwardedHeaders = withoutHopByHop(headers)
    const response = await sendRequest({
      url: new URL(`${service.tls ? 'https' : 'http'}://${formatHostPort(service)}`),
      socketPath: service.path,
      tls: service.tls ? serviceTls() : undefined,
      proxyUrl: 'none',
      isOnBehalfOfClient: true,
      method,
      path: `${service.basePath}${target}`,
      headers: toOutgoingHeaders(rewrite?.request(method, forwardedHeaders) ?? forwardedHeaders),
      body: body?.length === 0 ? undefined : body,
      signal: AbortSignal.timeout(REPLAY_TIMEOUT_MS),
    })
    let responseBytes = 0
    for await (const chunk of response) responseBytes += (chunk as Buffer).length
    return {
      ...result,
      status: response.statusCode ?? 0,
      responseHeaders: response.rawHeaders,
      responseBytes,
      durationMs: elapsedMs(),
      reason: undefined,
    }
  } catch (error) {
    const reason = describeError(error)
    return { ...result, status: 502, responseHeaders: [], durationMs: elapsedMs(), reason }
  }
}

/** Converts a flat header list to Node's format. Repeated headers stay separate values. */
function toOutgoingHeaders(rawHeaders: Readonly<RawHeaders>): OutgoingHttpHeaders {
  const headers: OutgoingHttpHeaders = {}
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = (rawHeaders[i] as string).toLowerCase()
    // Node.js rejects an array value for some headers, even a single-element array.
    const values = headerValues(rawHeaders, name)
    headers[name] = values.length === 1 ? values[0] : values
  }
  delete headers['content-length']
  return headers
}
