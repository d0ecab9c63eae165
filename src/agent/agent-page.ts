import { randomBytes, timingSafeEqual } from 'node:crypto'
import { headerValue, type RawHeaders } from '#core/http/headers.ts'
import { HeaderLogFilter } from '#io/log/header-log-filter.ts'
import type { LocalRequest, Reply } from '#io/net/edge/local-request.ts'
import { jsonReply, localReply, requestError } from '#io/net/http/local-reply.ts'
import { isLocalRequest, isCrossOriginRequest } from '#io/net/http/request-origin.ts'
import {
  PAGES_PATH,
  StaticPages,
  REDIRECT_TO_UI,
  type StaticFile,
} from '#io/net/http/static-pages.ts'
import { isLoopback } from '#std/host-port.ts'
import { VERSION } from '#std/version.ts'
import {
  mergeAgentDocuments,
  type AgentDocument,
  type ListenerDocument,
  type AgentWorkers,
  type PastRequestDocument,
  type ReplayCall,
  type ReplayResult,
  type RequestContentDocument,
} from './agent-document.ts'
import { formatAccessHint, formatServiceAddress } from './screen/access-hint.ts'
import { toBodyDocument } from './inspector/body-document.ts'
import { toCurlDocument } from './inspector/curl-command.ts'
import { OwnerCheck } from './inspector/owner-check.ts'
import { getRecordingGap } from './inspector/recording-gap.ts'
import { startReplay } from './inspector/replay.ts'
import {
  applyRequestEdit,
  decodeHeaderValue,
  formatEditableHeaders,
  parseRequestEdit,
} from './inspector/request-edit.ts'
import {
  getProcessIndex,
  type RecordedRequest,
  type RequestHistory,
} from './inspector/request-history.ts'
import { isBrowserRequest } from './inspector/retained-requests.ts'
import type { ActiveListener } from './listener-set.ts'
import { NetworkListener } from './network/network-listener.ts'
import { parseServiceAddress } from './service/service-address.ts'

const SECRET_PREFIX = /^\/[\da-f]{32}/
const CONTENT_PATH = /^requests\/(\d{1,15})$/
const REPLAY_PATH = /^requests\/(\d{1,15})\/repeat$/

const NOT_LOCAL_ERROR = requestError(
  403,
  'this page is for programs on the same machine: open it at localhost',
)

const PUBLISHED_ERROR = requestError(
  403,
  'bodies are hidden because a proxy or tunnel forwards to this page',
)

const USER_REMEDY = 'connect as the user who runs the agent or as root'
const NOT_OWNER_MESSAGES = {
  'other-user': `this inspector belongs to another user; ${USER_REMEDY}`,
  unknown: `the inspector cannot tell which user is connecting; ${USER_REMEDY}`,
  unsupported: 'open the URL that the agent printed or logged when it last started',
} as const
const ALL_USERS_HINT = 'piko http admits every local user with --inspector-users all'

const EDIT_DENIED_ERROR = requestError(
  403,
  'requests cannot be edited because a proxy or tunnel forwards to this page',
)

/** An edit may be this many times the body limit, which fits JSON escapes and the headers. */
const EDIT_SIZE_FACTOR = 8

const RUNNING_REPLAYS_MAX = 100

const FORGOTTEN_MESSAGE = 'the agent has forgotten this request'

/** Headers that reveal a proxy, besides those that `isLocalRequest` rejects. */
const PROXY_HEADER = /^(?:x-forwarded-.*|x-real-ip|cdn-loop)$/

/** Which local users may use the inspector. */
export type InspectorUsers = 'owner' | 'all'

export interface AgentPageOptions {
  /** Defaults to `owner`. */
  readonly users?: InspectorUsers | undefined
  readonly ownerCheck?: OwnerCheck
  readonly files: Readonly<Record<string, StaticFile>>
  readonly listeners: () => readonly ActiveListener[]
  readonly history: RequestHistory
  /** The Piko URL that the agent connects to. */
  readonly connectUrl: string
  readonly workers?: AgentWorkers | undefined
}

/**
 * The agent's status page. Shows tunnels, service health and recent requests, which can be replayed
 * against the service. The page exposes full requests, so only its owner may open it, locally.
 * Where the system does not identify users, the owner is whoever knows the secret in the URL.
 */
export class AgentPage {
  /** Maps endpoint IDs to the URLs that `piko http` has printed. */
  readonly sharedUrls = new Map<string, string>()
  private readonly options: AgentPageOptions
  private readonly pages: StaticPages
  private readonly ownerCheck: OwnerCheck
  /** The secret is in the path, because browsers send a cookie to every port of localhost. */
  private readonly secretPrefix = `/${randomBytes(16).toString('hex')}`
  private readonly headerSelection = new HeaderLogFilter({ allowList: ['*'], blockList: [] })
  private runningReplays = 0

  constructor(options: AgentPageOptions) {
    this.options = options
    this.pages = new StaticPages(options.files)
    this.ownerCheck = options.ownerCheck ?? new OwnerCheck()
  }

  /** Returns what precedes `/ui/` in the owner's URL. Call it once the port is open. */
  async getPathPrefix(): Promise<string> {
    const needsSecret = this.options.users !== 'all' && !(await this.ownerCheck.isSupported())
    return needsSecret ? this.secretPrefix : ''
  }

  async respond(request: LocalRequest): Promise<Reply> {
    const [prefix = ''] = SECRET_PREFIX.exec(request.url) ?? []
    const [path = ''] = request.url.slice(prefix.length).split('?')
    if (prefix !== '' && path === '') return localReply(302, { location: `${prefix}/ui/` })
    if (path === '/' || path === '/ui') return REDIRECT_TO_UI
    if (!path.startsWith(PAGES_PATH)) return localReply(404)
    if (!isLocalRequest(request) || isCrossOriginRequest(request)) return NOT_LOCAL_ERROR
    const { workers, users } = this.options
    const hasSecret =
      prefix !== '' && timingSafeEqual(Buffer.from(prefix), Buffer.from(this.secretPrefix))
    if (users !== 'all' && !hasSecret) {
      const identity = await this.ownerCheck.identify(request.socket)
      if (identity !== 'owner')
        return requestError(403, `${NOT_OWNER_MESSAGES[identity]}; ${ALL_USERS_HINT}`)
    }
    const name = path.slice(PAGES_PATH.length)
    if (name === 'state') {
      const documents = (await workers?.getDocuments()) ?? []
      return jsonReply(mergeAgentDocuments([this.document(), ...documents]))
    }
    const isReplay = request.method === 'POST'
    const idText = (isReplay ? REPLAY_PATH : CONTENT_PATH).exec(name)?.[1]
    if (idText === undefined || !(isReplay || request.method === 'GET'))
      return this.pages.respond(request, name)
    return this.respondForRecording(request, Number(idText))
  }

  private async respondForRecording(request: LocalRequest, id: number): Promise<Reply> {
    const { workers, history } = this.options
    const recorder = workers !== undefined && getProcessIndex(id) > 0 ? workers : this
    if (request.method === 'POST') {
      const body = await request.readBody(EDIT_SIZE_FACTOR * history.budget.bodyBytesMax)
      if (typeof body === 'string') return requestError(413, 'the edited request is too large')
      const edit = parseRequestEdit(body.toString())
      if (typeof edit === 'string') return requestError(400, edit)
      // An edit can send any request with the hidden credentials of the client and the agent.
      if (Object.keys(edit).length > 0 && this.mayBeRemote(request)) return EDIT_DENIED_ERROR
      const shouldWait = new URLSearchParams(request.url.split('?')[1]).get('wait') !== 'false'
      const outcome = await recorder.repeat({ requestId: id, edit, shouldWait })
      return 'error' in outcome
        ? requestError(outcome.status, outcome.error)
        : jsonReply(outcome.request)
    }
    if (this.mayBeRemote(request)) return PUBLISHED_ERROR
    const content = await recorder.getContent(id)
    return content === undefined ? requestError(404, FORGOTTEN_MESSAGE) : jsonReply(content)
  }

  /**
   * Whether a request that looks local may have come through a proxy or one of this agent's own
   * tunnels. A bare nginx `proxy_pass` rewrites Host and adds no headers, but uses HTTP/1.0.
   */
  private mayBeRemote({ httpVersion, headers, socket }: LocalRequest): boolean {
    if (httpVersion === '1.0' || Object.keys(headers).some((name) => PROXY_HEADER.test(name)))
      return true
    const { localAddress: host = '', localPort: port = 0 } = socket
    return this.options.listeners().some(({ config, listener }) => {
      if (listener instanceof NetworkListener) return listener.permits({ host, port })
      const service = parseServiceAddress(config.addr)
      if (service === undefined || service.port !== port) return false
      return isLoopback(service.host) || ['0.0.0.0', '::'].includes(service.host)
    })
  }

  /** Returns a recorded request's bodies and curl command, or undefined if it was evicted. */
  async getContent(id: number): Promise<RequestContentDocument | undefined> {
    const request = this.options.history.get(id)
    if (request === undefined) return undefined
    this.options.history.pin(request)
    const { head, body, responseHeaders, responseBody, isPending } = request
    return {
      request_body: await toBodyDocument(body, head.headers, isPending),
      response_body: await toBodyDocument(responseBody, responseHeaders, isPending),
      editable_headers: formatEditableHeaders(head.headers),
      curl: toCurlDocument(request),
    }
  }

  /** Replays a recorded request against the service. */
  async repeat({ requestId, edit, shouldWait }: ReplayCall): Promise<ReplayResult> {
    const { history } = this.options
    const recordedRequest = history.get(requestId)
    if (recordedRequest === undefined) return { status: 404, error: FORGOTTEN_MESSAGE }
    const replayError = getRecordingGap(recordedRequest)
    if (replayError !== undefined) {
      return { status: 409, error: `it cannot be repeated: ${replayError}` }
    }
    const request = applyRequestEdit(recordedRequest, edit)
    if (typeof request === 'string') return { status: 400, error: request }
    if (this.runningReplays >= RUNNING_REPLAYS_MAX)
      return { status: 409, error: `${RUNNING_REPLAYS_MAX} replays are still running` }
    const { pending, finished } = startReplay(request, history)
    this.runningReplays += 1
    void finished.finally(() => (this.runningReplays -= 1))
    return { request: this.toRequestDocument(shouldWait ? await finished : pending) }
  }

  /** Returns this process's listeners and recent requests. */
  document(): AgentDocument {
    const { listeners, history, connectUrl } = this.options
    return {
      version: VERSION,
      listeners: listeners().map((listener) =>
        toListenerDocument(listener, connectUrl, this.sharedUrls.get(listener.endpointId)),
      ),
      requests: history.allRequests.map((request) => this.toRequestDocument(request)),
    }
  }

  private toRequestDocument(request: RecordedRequest): PastRequestDocument {
    const { reason, repeats } = request
    const replayError = getRecordingGap(request)
    return {
      id: request.id,
      endpoint_id: request.endpointId,
      time: new Date(request.timeMs).toISOString(),
      method: request.head.method,
      target: request.head.target,
      status: request.status,
      ...(request.isPending && { pending: true }),
      ...(request.asset === true && { asset: true }),
      ...(isBrowserRequest(request.head.headers) && { browser: true }),
      ...(request.rejected === true && { rejected: true }),
      ...(request.isEdited === true && { edited: true }),
      duration_ms: Math.round(request.durationMs * 10) / 10,
      request_bytes: getRequestBytes(request),
      response_bytes: request.responseBody.byteCount,
      ...(reason !== undefined && { reason }),
      ...(repeats !== undefined && { repeats }),
      ...(replayError !== undefined && { obstacle: replayError }),
      request_headers: this.showHeaders(request.head.headers),
      response_headers: this.showHeaders(request.responseHeaders),
    }
  }

  private showHeaders(headers: Readonly<RawHeaders>): PastRequestDocument['request_headers'] {
    return this.headerSelection.read(headers.map((text) => decodeHeaderValue(text)))
  }
}

/** Prefers the announced size, since the agent may not have read the whole body. */
function getRequestBytes({ head, body }: RecordedRequest): number {
  return Number(headerValue(head.headers, 'content-length')) || body.byteCount
}

function toListenerDocument(
  { endpointId, config, listener }: ActiveListener,
  connectUrl: string,
  sharedUrl: string | undefined,
): ListenerDocument {
  const { tunnels, service } = listener
  return {
    endpoint_id: endpointId,
    service: formatServiceAddress(config.addr),
    nodes: tunnels.getRtts().map(({ node, rttMs }) => ({ id: node, rtt_ms: rttMs })),
    connected: tunnels.isConnected,
    ...(service?.isUp !== undefined && { service_up: service.isUp }),
    access: sharedUrl ?? formatAccessHint({ config, publicUrl: tunnels.publicUrl }, connectUrl),
  }
}
