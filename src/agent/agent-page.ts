import type { OutgoingHttpHeaders } from 'node:http'
import { fieldValues, type Fields } from '../http/fields.ts'
import { withoutHopByHop } from '../http/hop-by-hop.ts'
import { FieldSelection } from '../log/field-selection.ts'
import type { LocalRequest, Reply } from '../net/edge/local-request.ts'
import { jsonReply, localReply, requestError } from '../net/http/local-reply.ts'
import { isLocalRequest, isOfForeignPage } from '../net/http/request-origin.ts'
import { PAGES_PATH, StaticPages, TO_PAGES, type StaticFile } from '../net/http/static-pages.ts'
import { sendRequest } from '../net/outbound/http-request.ts'
import { describeError } from '../std/errors.ts'
import { formatHostPort } from '../std/host-port.ts'
import { VERSION } from '../std/version.ts'
import {
  mergedAgents,
  type AgentDocument,
  type ListenerDocument,
  type OtherAgents,
  type PastRequestDocument,
  type RepeatOutcome,
} from './agent-document.ts'
import { accessOf, serviceText } from './agent-summary.ts'
import type { MeasuredListener } from './listener-set.ts'
import { processOf, type PastRequest, type RequestHistory } from './request-history.ts'

const REPEAT = /^requests\/(\d{1,15})\/repeat$/

const NOT_LOCAL = requestError(
  403,
  'this page is for programs on the same machine: open it at localhost',
)

export interface AgentPageOptions {
  readonly files: Readonly<Record<string, StaticFile>>
  readonly listeners: () => readonly MeasuredListener[]
  readonly history: RequestHistory
  /** The Piko URL that the agent connects to. */
  readonly connectUrl: string
  readonly others?: OtherAgents | undefined
}

/**
 * The agent's status page. Shows tunnels, service health and recent requests, which can be replayed
 * against the service. The page exposes full requests, so only local clients may open it.
 */
export class AgentPage {
  private readonly options: AgentPageOptions
  private readonly pages: StaticPages
  private readonly fields = new FieldSelection({ allowList: ['*'], blockList: [] })

  constructor(options: AgentPageOptions) {
    this.options = options
    this.pages = new StaticPages(options.files)
  }

  async respond(request: LocalRequest): Promise<Reply> {
    const [path = ''] = request.url.split('?')
    if (path === '/' || path === '/ui') return TO_PAGES
    if (!path.startsWith(PAGES_PATH)) return localReply(404)
    if (!isLocalRequest(request) || isOfForeignPage(request)) return NOT_LOCAL
    const { others } = this.options
    const name = path.slice(PAGES_PATH.length)
    if (name === 'state') {
      const documents = (await others?.documents()) ?? []
      return jsonReply(mergedAgents([this.document(), ...documents]))
    }
    const digits = request.method === 'POST' ? REPEAT.exec(name)?.[1] : undefined
    if (digits === undefined) return this.pages.respond(request, name)
    const id = Number(digits)
    const isOther = others !== undefined && processOf(id) > 0
    const outcome = isOther ? await others.repeat(id) : await this.repeat(id)
    return 'error' in outcome
      ? requestError(outcome.status, outcome.error)
      : jsonReply(outcome.request)
  }

  /** Replays a recorded request against the service. */
  async repeat(id: number): Promise<RepeatOutcome> {
    const { history } = this.options
    const past = history.get(id)
    if (past === undefined) return { status: 404, error: 'the agent has forgotten this request' }
    const obstacle = repeatObstacle(past)
    if (obstacle !== undefined) {
      return { status: 409, error: `it cannot be repeated: ${obstacle}` }
    }
    return { request: this.requestDocument(history.add(await repeatRequest(past))) }
  }

  /** Returns this process's listeners and recent requests. */
  document(): AgentDocument {
    const { listeners, history, connectUrl } = this.options
    return {
      version: VERSION,
      listeners: listeners().map((listener) => listenerDocument(listener, connectUrl)),
      requests: history.all.map((request) => this.requestDocument(request)),
    }
  }

  private requestDocument(request: PastRequest): PastRequestDocument {
    const { reason, repeats } = request
    const obstacle = repeatObstacle(request)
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
      ...(obstacle !== undefined && { obstacle }),
      request_headers: this.fields.read(request.fields),
      response_headers: this.fields.read(request.responseFields),
    }
  }
}

function listenerDocument(
  { endpointId, config, listener }: MeasuredListener,
  connectUrl: string,
): ListenerDocument {
  const { tunnels, service } = listener
  return {
    endpoint_id: endpointId,
    service: serviceText(config.addr),
    nodes: tunnels.roundTrips().map(({ node, rttMs }) => ({ id: node, rtt_ms: rttMs })),
    connected: tunnels.isConnected,
    ...(service?.isUp !== undefined && { service_up: service.isUp }),
    access: accessOf({ config, publicUrl: tunnels.publicUrl }, connectUrl),
  }
}

const TIMEOUT_MS = 30_000

/** Returns the reason a request cannot be replayed, or undefined if it can. */
function repeatObstacle({
  body,
  isUpgrade,
  destination: { service },
}: PastRequest): string | undefined {
  if (isUpgrade) return 'the client asked for another protocol'
  if (body === undefined) return 'its body was too long to keep'
  return service.h2c ? 'the service speaks HTTP/2 without TLS' : undefined
}

/**
 * Sends a recorded request to the service again, as the client sent it, and reads the whole
 * response. If the service does not respond, the result is recorded as a 502.
 */
async function repeatRequest(past: PastRequest): Promise<Omit<PastRequest, 'id'>> {
  const { service, serviceTls, rewrite } = past.destination
  const startedMs = performance.now()
  const result = { ...past, timeMs: Date.now(), repeats: past.id, responseBytes: 0 }
  const ended = () => performance.now() - startedMs
  try {
    const { method, target, fields, body } = past
    const passed = withoutHopByHop(fields)
    const response = await sendRequest({
      url: new URL(`${service.tls ? 'https' : 'http'}://${formatHostPort(service)}`),
      socketPath: service.path,
      tls: service.tls ? serviceTls() : undefined,
      proxyUrl: 'none',
      isOfClient: true,
      method,
      path: `${service.basePath}${target}`,
      headers: headersOf(rewrite?.request(method, passed) ?? passed),
      body: body?.length === 0 ? undefined : body,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    let responseBytes = 0
    for await (const piece of response) responseBytes += (piece as Buffer).length
    return {
      ...result,
      status: response.statusCode ?? 0,
      responseFields: response.rawHeaders,
      responseBytes,
      durationMs: ended(),
      reason: undefined,
    }
  } catch (error) {
    const reason = describeError(error)
    return { ...result, status: 502, responseFields: [], durationMs: ended(), reason }
  }
}

/** Converts a flat header list to Node's format. Repeated headers stay separate values. */
function headersOf(fields: Readonly<Fields>): OutgoingHttpHeaders {
  const headers: OutgoingHttpHeaders = {}
  for (let i = 0; i < fields.length; i += 2) {
    const name = (fields[i] as string).toLowerCase()
    // Node rejects an array for some headers, even if it has only one element.
    const values = fieldValues(fields, name)
    headers[name] = values.length === 1 ? values[0] : values
  }
  delete headers['content-length']
  return headers
}
