import {
  parseRenewalAnswer,
  RENEWAL_BYTES_MAX,
  RENEWAL_PAUSE_MS,
} from '../../protocol/token-renewal.ts'
import type { MuxConnection } from '../../mux/mux-connection.ts'
import { ShortMessage } from '../../mux/short-message.ts'
import { describeError } from '../../std/errors.ts'
import { authorizationFields, isEnrollment } from '../connect/authorization-fields.ts'
import type { ListenerTunnelOptions } from './listener-tunnel-options.ts'

/** A longer wait is interrupted to ask the node again: in an hour, clocks drift by under 1 s. */
const WAIT_MAX_MS = 3_600_000

/** After the token function failed, or the tunnel had no room for a stream. */
const RETRY_MS = 1_000
/** While the token function keeps failing, the pause grows to this part of the time since. */
const RETRY_SHARE = 1 / 8
const RETRY_MAX_MS = 30_000

/** A node asks again so soon only for a token that is about to end. */
const LAST_CALL_MS = 2 * RENEWAL_PAUSE_MS

const UNREAD = { data() {}, end() {}, drain() {}, reset() {} }

export type TokenRenewalOptions = Pick<
  ListenerTunnelOptions,
  'token' | 'connectTimeoutMs' | 'logger' | 'endpointId'
>

/**
 * Sends the node the listener's present token whenever the node wants it, so that the session and
 * its streams outlive the token of the handshake (protocol/token-renewal.ts).
 */
export class TokenRenewal {
  /** Why the tunnel's token is not renewed; undefined while all is well. */
  obstacle: string | undefined
  private readonly conn: MuxConnection
  private readonly options: TokenRenewalOptions
  private readonly stopped = new AbortController()
  private timer: NodeJS.Timeout | undefined
  /** When the token function began to fail, on the clock of `performance.now()`. */
  private failingSinceMs: number | undefined

  constructor(conn: MuxConnection, options: TokenRenewalOptions) {
    this.conn = conn
    this.options = options
  }

  /** Renews the token after this time; never if it is infinite. */
  schedule(renewInMs: number): void {
    const { isClosed, peerGone } = this.conn.session
    if (renewInMs === Number.POSITIVE_INFINITY || isClosed || peerGone) return
    this.timer =
      renewInMs > WAIT_MAX_MS
        ? setTimeout(() => this.send(''), WAIT_MAX_MS / 2)
        : setTimeout(() => void this.renew(), Math.max(renewInMs, RENEWAL_PAUSE_MS))
    this.timer.unref()
  }

  /** The session has ended. */
  stop(): void {
    clearTimeout(this.timer)
    this.stopped.abort()
  }

  private async renew(): Promise<void> {
    const { token, connectTimeoutMs: timeoutMs } = this.options
    const { signal } = this.stopped
    const source = (isEnrollment(token) ? token.renewed : undefined) ?? token
    try {
      const { authorization } = await authorizationFields(source, { timeoutMs, signal })
      if (authorization === undefined) return this.failed('the token is empty')
      if (authorization.length > RENEWAL_BYTES_MAX) return this.failed('the token is too long')
      this.failingSinceMs = undefined
      this.send(authorization)
    } catch (error) {
      if (!signal.aborted) this.failed(describeError(error))
    }
  }

  private failed(reason: string): void {
    if (this.failingSinceMs === undefined) this.warn(reason)
    this.obstacle = reason
    this.failingSinceMs ??= performance.now()
    const pauseMs = (performance.now() - this.failingSinceMs) * RETRY_SHARE
    this.schedule(Math.min(Math.max(RETRY_MS, pauseMs), RETRY_MAX_MS))
  }

  private send(authorization: string): void {
    const stream = this.conn.open(UNREAD)
    if (stream === undefined) return this.schedule(RETRY_MS)
    stream.attach(new ShortMessage(stream, RENEWAL_BYTES_MAX, (text) => this.answered(text)))
    if (authorization !== '') stream.write(Buffer.from(authorization, 'latin1'))
    stream.end()
  }

  private answered(text: string | undefined): void {
    if (text === undefined) return this.schedule(RETRY_MS)
    const answer = parseRenewalAnswer(text)
    if ('error' in answer) {
      this.obstacle = answer.error
      return this.warn(answer.error)
    }
    this.obstacle = answer.renewInMs < LAST_CALL_MS ? 'there is no newer one' : undefined
    this.schedule(answer.renewInMs)
  }

  private warn(reason: string): void {
    const { logger, endpointId } = this.options
    logger?.warn('token not renewed', { 'endpoint-id': endpointId, reason })
  }
}
