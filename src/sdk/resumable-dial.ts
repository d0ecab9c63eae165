import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { ListenerSearches, type ResumeRefusal } from '#io/mux/resume/listener-searches.ts'
import { formatAttempt, type ResumeAttempt } from '#io/mux/resume/path-request.ts'
import { ResumableStreams } from '#io/mux/resume/resumable-streams.ts'
import { Resumer } from '#io/mux/resume/resumer.ts'
import { SlabPool } from '#io/mux/slab-pool.ts'
import { CoarseTimer } from '#io/net/loop/coarse-timer.ts'
import {
  PORT_HEADER,
  RESUME_ENDPOINT_SUFFIX,
  RESUME_HEADER,
  RESUME_TICKET_HEADER,
} from '#core/protocol/piko-headers.ts'
import { ConnectionAbortedError } from '#core/resume/abort-reason.ts'
import { ResumableStream } from '#core/resume/resumable-stream.ts'
import { describeError } from '#std/errors.ts'
import type { WebSocketTransport } from '#io/websocket/transport.ts'
import { WebSocketPath } from '#io/websocket/websocket-path.ts'
import { DEFAULT_SESSION_CONFIG, OUTAGE_TIMEOUT_MS } from '#core/yamux/config.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import { hasServerCode } from './connect/connect-error.ts'
import type { ClientLogger } from './connect/connect-options.ts'
import { connect, type ConnectTarget } from './connect/connect.ts'
import { buildDialUrl } from './connect/piko-url.ts'

export interface ResumableDialOptions extends ConnectTarget {
  /** URL of the server's proxy port, such as `http://localhost:8000`. Its path is preserved. */
  readonly url: string
  readonly endpointId: string
  /** The handshake headers of the first dial. */
  readonly headers: Readonly<Record<string, string>>
  /** Replaces `connect` for the first dial and every resume. */
  readonly connect?: typeof connect
  readonly logger?: ClientLogger | undefined
}

const UNSUPPORTED = {
  refused: 'unavailable',
  reason: 'the node cannot resume connections',
} as const
/** Fits one full socket read with its headers. */
const SLAB_BYTES = 65 * 1024

/** All of a process's dials share one timer, buffer pool, memory budget, search and exit hook. */
const TIMER = new CoarseTimer()
const SLABS = new SlabPool(SLAB_BYTES)
const SEARCHES = new ListenerSearches()
const STREAMS = new ResumableStreams({
  budget: CLIENT_BUDGET,
  timer: TIMER,
  windowBytesMax: DEFAULT_SESSION_CONFIG.windowBytesMax,
})

/** Creates the client end of a resumable connection, whose first path is `transport`. */
export function createResumableDial(
  transport: WebSocketTransport,
  options: ResumableDialOptions,
): ResumableStream {
  const { logger, endpointId } = options
  if (STREAMS.size === 0) process.on('exit', abortAll)
  // A detached connection has no socket that would keep the process alive.
  const keepAliveTimer = setInterval(() => {}, OUTAGE_TIMEOUT_MS.max)
  const stream = new ResumableStream('client', STREAMS)
  stream.events = new Resumer(stream, {
    searches: SEARCHES,
    endpoint: `${options.url} ${options.tenantId ?? ''} ${endpointId}`,
    openPath: async (attempt, signal) => openPath(options, attempt, signal),
    timeoutMsMax: OUTAGE_TIMEOUT_MS.max,
    onWaiting: (reason) =>
      logger?.info('waiting to resume a connection', { ...toLogFields(options), reason }),
    onResumed: () =>
      logger?.info('connection resumed', {
        ...toLogFields(options),
        resumes: stream.resumeCount,
      }),
    onClosed: (error) => {
      clearInterval(keepAliveTimer)
      if (STREAMS.size === 0) process.off('exit', abortAll)
      if (error !== undefined) logFailure(options, error)
    },
  })
  // The socket emits data in a later tick, after the caller has attached its handler.
  stream.attachPath(createPath(transport))
  return stream
}

/** Otherwise the services would keep the connections, and any locks, until the timeout. */
function abortAll(): void {
  STREAMS.abortAll('client-reset')
}

function toLogFields({ endpointId, tenantId }: ResumableDialOptions): Record<string, string> {
  return { 'endpoint-id': endpointId, ...(tenantId !== undefined && { 'tenant-id': tenantId }) }
}

function logFailure(options: ResumableDialOptions, error: YamuxError): void {
  const { logger } = options
  const logFields = toLogFields(options)
  if (error.code === 'not-resumed')
    logger?.warn('connection not resumed', { ...logFields, reason: describeError(error.cause) })
  if (!(error instanceof ConnectionAbortedError && error.isFromPeer)) return
  const level = error.reason === 'service-reset' ? 'info' : 'warn'
  logger?.[level]('connection aborted', { ...logFields, reason: error.message })
}

async function openPath(
  options: ResumableDialOptions,
  attempt: ResumeAttempt,
  signal: AbortSignal,
): Promise<WebSocketPath | ResumeRefusal> {
  const url = buildDialUrl(options.url, options.endpointId + RESUME_ENDPOINT_SUFFIX)
  let verdict: unknown
  let isFromNode = false
  try {
    const transport = await (options.connect ?? connect)(url, options, {
      signal,
      headers: { ...options.headers, [RESUME_TICKET_HEADER]: formatAttempt(attempt) },
      onUpgrade: (headers) => (verdict = headers[RESUME_HEADER]),
      onRejected: (headers) => {
        verdict = headers[RESUME_HEADER]
        isFromNode = headers[PORT_HEADER] !== undefined
      },
    })
    if (verdict === 'true') return createPath(transport)
    transport.destroy()
    return UNSUPPORTED
  } catch (error) {
    if (isFromNode && verdict === undefined) return UNSUPPORTED
    // `piko forward` does not send a token again that a node has just rejected.
    if (hasServerCode(error, 'invalid-token')) verdict = 'denied'
    // Only a node's verdict is final. A load balancer may send any status.
    const refused = verdict === 'denied' || verdict === 'replaced' ? verdict : 'unavailable'
    return { refused, reason: describeError(error) }
  }
}

function createPath(transport: WebSocketTransport): WebSocketPath {
  const path = new WebSocketPath(transport, { timer: TIMER })
  path.slabs = SLABS
  return path
}
