import { ShortMessageReader } from '#io/mux/short-message.ts'
import { RENEWAL_BYTES_MAX } from '#core/protocol/token-renewal.ts'
import {
  sanitizeUpdateStatus,
  STATUS_INTERVAL_MIN_MS,
  STATUS_PREFIX,
} from '#core/protocol/update-status.ts'
import type { UpdateStatus } from '#core/protocol/updates.ts'
import { tryParseJson } from '#std/shape.ts'
import type { Stream } from '#core/yamux/session.ts'
import { RECEIVE_TIMEOUT_MS } from './tunnel-token.ts'

/** One status stream and one renewal stream. */
const OPEN_STREAMS_MAX = 2

export interface UpdateStatusHandler {
  /** Called with a complete message that is not a status. */
  onRenewalMessage(stream: Stream, message: string): void
  onProtocolViolation(): void
}

/**
 * Holds the update status of one tunnel (core/protocol/update-status.ts). It reads all streams that
 * the listener opens, because only their content distinguishes a status from a token renewal.
 */
export class UpdateStatusReceiver {
  /** Undefined if the agent has no status, or sent a malformed one. */
  status: UpdateStatus | undefined
  onChange: (() => void) | undefined
  private readonly handler: UpdateStatusHandler
  private isIgnored = false
  private openStreamCount = 0
  private lastReportAtMs = Number.NEGATIVE_INFINITY

  constructor(handshakeReport: string, handler: UpdateStatusHandler) {
    this.status = decodeReport(handshakeReport)
    this.handler = handler
  }

  /** Discards the current status and all later ones. */
  ignore(): void {
    this.isIgnored = true
    this.status = undefined
  }

  accepted(stream: Stream): void {
    if (this.openStreamCount === OPEN_STREAMS_MAX) return this.reject(stream)
    this.openStreamCount += 1
    const reader = new ShortMessageReader(stream, RENEWAL_BYTES_MAX, (message) => {
      clearTimeout(timer)
      this.openStreamCount -= 1
      if (message === undefined) return
      if (message.startsWith(STATUS_PREFIX))
        this.receive(stream, message.slice(STATUS_PREFIX.length))
      else this.handler.onRenewalMessage(stream, message)
    })
    const timer = setTimeout(() => {
      stream.reset()
      reader.reset()
    }, RECEIVE_TIMEOUT_MS).unref()
    stream.attach(reader)
  }

  private receive(stream: Stream, report: string): void {
    // Enforce only half of the interval, since the listener's timer may fire early.
    const nowMs = performance.now()
    if (nowMs - this.lastReportAtMs < STATUS_INTERVAL_MIN_MS / 2) return this.reject(stream)
    this.lastReportAtMs = nowMs
    stream.finish()
    if (this.isIgnored) return
    this.status = decodeReport(report)
    this.onChange?.()
  }

  private reject(stream: Stream): void {
    stream.reset()
    this.handler.onProtocolViolation()
  }
}

function decodeReport(report: string): UpdateStatus | undefined {
  return sanitizeUpdateStatus(tryParseJson(Buffer.from(report, 'base64url').toString()))
}
