import type { Counter } from '#io/metrics/counter.ts'
import { readCallerHeader } from '#io/mux/caller-header.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { StreamQueue } from '#io/mux/stream-queue.ts'
import type { CoarseTimer } from '#io/net/loop/coarse-timer.ts'
import type { InFlightWork } from '#io/net/loop/serving-drain.ts'
import { RESUME_KEY_HEADER } from '#core/protocol/piko-headers.ts'
import {
  TunnelGroup,
  type TunnelGroupHandler,
  type TunnelGroupOptions,
} from '#sdk/tunnels/tunnel-group.ts'
import { ConnectionAbortedError } from '#core/resume/abort-reason.ts'
import { describeError } from '#std/errors.ts'
import { DEFAULT_SESSION_CONFIG, OUTAGE_TIMEOUT_MS } from '#core/yamux/config.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import type { Stream } from '#core/yamux/stream.ts'
import { ResumeTable } from './resume-table.ts'

/** All listeners share the process's CPU time. */
export const STREAM_QUEUE = new StreamQueue()

export interface AgentTunnelsOptions extends TunnelGroupOptions {
  /** Counts resumes. Undefined turns resumption off. */
  readonly resumes?: Counter | undefined
}

/**
 * The tunnels of an agent's listener, with resumption. The listener gets one stream for a
 * connection, however many paths carry it.
 */
export class AgentTunnels extends TunnelGroup {
  private readonly table: ResumeTable
  private readonly timer: CoarseTimer
  private readonly migratingPaths = new WeakSet<Stream>()
  private stopTicking: (() => void) | undefined

  constructor(options: AgentTunnelsOptions, handler: TunnelGroupHandler) {
    const table = createTable(options)
    const announcement = { ...options.announcement, [RESUME_KEY_HEADER]: table.key }
    const accept: TunnelGroupHandler['accepted'] = (stream, supportsHalfClose, peer, features) =>
      readCallerHeader(stream, () => {
        if (stream.isResumePath !== true)
          return handler.accepted(stream, supportsHalfClose, peer, features)
        table.accept(stream, (connection) => {
          this.stopTicking ??= this.timer.add(this)
          handler.accepted(connection, supportsHalfClose, peer, features)
        })
      })
    super(options.resumes === undefined ? options : { ...options, announcement }, {
      accepted: (...args) => {
        if (STREAM_QUEUE.tryAdmit()) accept(...args)
        else STREAM_QUEUE.defer(args[0], options.endpointId, () => accept(...args))
      },
      onConnected: () => handler.onConnected(),
      onReconnected: () => handler.onReconnected?.(),
      onDisconnected: (reason, retryMs) => handler.onDisconnected(reason, retryMs),
      onRejected: (reason) => {
        table.drain()
        handler.onRejected(reason)
      },
    })
    this.table = table
    this.timer = options.runtime.timer
  }

  /** Returns the requests and connections in flight, including detached connections. */
  listWork(): InFlightWork[] {
    const plainStreams = this.getSessions()
      .flatMap((session) => session.getActiveStreams())
      .filter(({ isResumePath }) => !isResumePath)
    return [
      ...plainStreams.map((stream) => ({
        progress: stream,
        abort: () => stream.fail(new YamuxError('reset')),
      })),
      ...this.table.streams
        .holders()
        .map((stream) => ({ progress: stream, abort: () => stream.abort('agent-stopped') })),
    ]
  }

  /** Aborts the resumable connections. Call it first when closing, so that clients learn why. */
  abortConnections(): void {
    this.table.streams.abortAll('agent-stopped')
  }

  /** Moves connections off tunnels that have been replaced, so that those can close. */
  tick(): void {
    if (this.table.streams.size === 0) {
      this.stopTicking?.()
      this.stopTicking = undefined
    }
    const retiredSessions = this.getSessions().filter(({ hasSentGoAway }) => hasSentGoAway)
    if (retiredSessions.length === 0 || !this.isConnected) return
    const retiredPaths = new Set<Stream>(
      retiredSessions.flatMap((session) => session.getActiveStreams()),
    )
    for (const stream of this.table.streams.holders()) {
      const path = stream.isInterrupted ? undefined : stream.pathStream
      if (path === undefined || !retiredPaths.has(path) || this.migratingPaths.has(path)) continue
      this.migratingPaths.add(path)
      stream.requestMigration()
    }
  }

  override start(): void {
    this.table.stopDraining()
    super.start()
  }

  override async drain(): Promise<void> {
    this.table.drain()
    await super.drain()
  }

  override destroy(): void {
    this.abortConnections()
    super.destroy()
  }
}

function createTable(options: AgentTunnelsOptions): ResumeTable {
  const { logger, resumes } = options
  const logFields = { 'endpoint-id': options.endpointId }
  return new ResumeTable({
    budget: CLIENT_BUDGET,
    timer: options.runtime.timer,
    timeoutMs: options.outageTimeoutMs ?? OUTAGE_TIMEOUT_MS.default,
    windowBytesMax: options.windowBytesMax ?? DEFAULT_SESSION_CONFIG.windowBytesMax,
    onResumed: ({ resumeCount, verifiedCaller }) => {
      resumes?.inc()
      logger?.info('connection resumed', {
        ...logFields,
        'verified-caller': verifiedCaller,
        resumes: resumeCount,
      })
    },
    onAborted: (error) => {
      const { code, cause, message } = error
      if (error instanceof ConnectionAbortedError && error.isFromPeer) {
        // Browsers and health checks routinely reset their connections.
        const level = error.reason === 'client-reset' ? 'debug' : 'info'
        logger?.[level]('connection aborted', { ...logFields, reason: message })
      }
      if (code === 'budget-spent') logger?.warn('limit exceeded', { ...logFields, reason: message })
      if (code === 'not-resumed')
        logger?.warn('connection not resumed', { ...logFields, reason: describeError(cause) })
    },
  })
}
