import {
  ENROLL_PREFIX,
  RENEWAL_BYTES_MAX,
  RENEWAL_INTERVAL_MIN_MS,
  serializeRenewalResponse,
  type RenewalResponse,
} from '#core/protocol/token-renewal.ts'
import type { Grant } from '#io/auth/tokens/grant.ts'
import { whenResolved } from '#io/auth/gates/port-gate.ts'
import { ShortMessageReader } from '#io/mux/short-message.ts'
import type { Stream } from '#core/yamux/session.ts'
import { getRenewalDelayMs, TokenExpiry, type TokenSchedule } from './token-expiry.ts'
import type { UpstreamError } from './handshake/upstream-errors.ts'

/** The timeout for receiving a message on a stream that the listener has opened. */
export const RECEIVE_TIMEOUT_MS = 30_000

/** A token that has passed the handshake's checks. */
export interface AdmittedToken extends TokenSchedule {
  /** The token's permissions. Undefined if there is no token. */
  readonly grant: Grant | undefined
}

export interface TunnelTokenHandler {
  /** Verifies an Authorization value as the handshake does. The promise never rejects. */
  check(
    authorization: string,
  ): AdmittedToken | UpstreamError | Promise<AdmittedToken | UpstreamError>
  /** Serves a request of the enrollment protocol. Returns undefined to refuse it. */
  enroll(body: string): object | undefined
  /** Called when the tunnel switches to a new token. */
  onTokenRenewed(token: AdmittedToken): void
  /** Called when a renewal is rejected. The tunnel keeps its current token until that expires. */
  onRenewalRefused(reason: string): void
  /** Called when the listener must reconnect with a fresh token. */
  onExpiring(): void
  /** Called when the token has expired. Always follows `onExpiring`, and is the last callback. */
  onExpired(): void
  /** Called when the listener violates the protocol by opening a stream that was not expected. */
  onProtocolViolation(): void
}

/**
 * The renewal state machine for a tunnel's token (core/protocol/token-renewal.ts):
 *
 *     ready ──stream──▶ busy ──refused──▶ over ──last seconds──▶ expiring ──▶ expired
 *       ▲                │
 *       └────renewed─────┘
 *
 * If the listener cannot renew, the token starts in `over`. A token that expires in `ready` or
 * `busy` goes through the last three states at once.
 */
export class TunnelToken {
  private readonly handler: TunnelTokenHandler
  private expiry: TokenExpiry
  private state: 'ready' | 'busy' | 'over'
  /** True if the token is about to expire and the listener has not yet been asked to reconnect. */
  private isExpiryNoticeDue = false
  private lastResponseAtMs = Number.NEGATIVE_INFINITY
  private receiveTimer: NodeJS.Timeout | undefined

  constructor(schedule: TokenSchedule, isRenewable: boolean, handler: TunnelTokenHandler) {
    this.handler = handler
    this.state = isRenewable ? 'ready' : 'over'
    this.expiry = this.watch(schedule)
  }

  /** Handles a renewal stream that the listener has opened. Pass `message` if already read. */
  accepted(stream: Stream, message?: string): void {
    // Listeners must wait RENEWAL_INTERVAL_MIN_MS between renewals. Enforce only half of that,
    // since their timers may fire early.
    const isRenewalTooSoon = performance.now() - this.lastResponseAtMs < RENEWAL_INTERVAL_MIN_MS / 2
    if (this.state !== 'ready' || isRenewalTooSoon) {
      stream.reset()
      return this.handler.onProtocolViolation()
    }
    this.state = 'busy'
    if (message !== undefined) return this.read(stream, message)
    this.receiveTimer = setTimeout(
      () => this.refuse(stream, 'timed out waiting for the token'),
      RECEIVE_TIMEOUT_MS,
    )
    stream.attach(
      new ShortMessageReader(stream, RENEWAL_BYTES_MAX, (text) => this.read(stream, text)),
    )
  }

  /**
   * Treats the token as about to expire, because its key was removed. Returns true if the listener
   * should be asked to renew it. Otherwise, or if that renewal is refused, calls `onExpiring`.
   */
  withdraw(canRequestRenewal: boolean): boolean {
    this.isExpiryNoticeDue = true
    if (canRequestRenewal && this.state !== 'over') return true
    this.endRenewals()
    return false
  }

  /** Stops the token's timers. Call when the tunnel has closed. */
  stop(): void {
    this.state = 'over'
    this.isExpiryNoticeDue = false
    this.expiry.stop()
    clearTimeout(this.receiveTimer)
  }

  private watch(schedule: TokenSchedule): TokenExpiry {
    return new TokenExpiry(schedule, {
      onExpiring: () => {
        this.isExpiryNoticeDue = true
        if (this.state === 'over') this.endRenewals()
      },
      onExpired: () => {
        this.endRenewals()
        this.handler.onExpired()
      },
    })
  }

  private read(stream: Stream, authorization: string | undefined): void {
    clearTimeout(this.receiveTimer)
    if (authorization === undefined)
      return this.refuse(stream, 'the token is incomplete or too long')
    if (authorization === '') return this.completeRenewal(stream, undefined)
    if (authorization.startsWith(ENROLL_PREFIX))
      return this.enroll(stream, authorization.slice(ENROLL_PREFIX.length))
    void whenResolved(this.handler.check(authorization), (token) =>
      'error' in token ? this.refuse(stream, token.error) : this.completeRenewal(stream, token),
    )
  }

  private enroll(stream: Stream, body: string): void {
    if (this.state !== 'busy') return stream.reset()
    this.state = 'ready'
    this.respond(stream, JSON.stringify(this.handler.enroll(body) ?? {}))
  }

  private completeRenewal(stream: Stream, token: AdmittedToken | undefined): void {
    // The old token has expired in the meantime, or the tunnel has closed.
    if (this.state !== 'busy') return stream.reset()
    if (token !== undefined) {
      this.expiry.stop()
      this.isExpiryNoticeDue = false
      this.expiry = this.watch(token)
      this.handler.onTokenRenewed(token)
    }
    this.state = 'ready'
    this.sendRenewalResponse(stream, { renewInMs: getRenewalDelayMs(this.expiry.schedule) })
  }

  private refuse(stream: Stream, error: string): void {
    if (this.state !== 'busy') return stream.reset()
    this.sendRenewalResponse(stream, { error })
    this.handler.onRenewalRefused(error)
    this.endRenewals()
  }

  private sendRenewalResponse(stream: Stream, answer: RenewalResponse): void {
    this.respond(stream, serializeRenewalResponse(answer))
  }

  private respond(stream: Stream, json: string): void {
    this.lastResponseAtMs = performance.now()
    stream.write(Buffer.from(json))
    stream.finish()
  }

  /**
   * Stops accepting renewals. Calls `onExpiring` only if the token is already about to expire,
   * because that callback releases the tunnel's tenant quota.
   */
  private endRenewals(): void {
    this.state = 'over'
    if (!this.isExpiryNoticeDue) return
    this.isExpiryNoticeDue = false
    this.handler.onExpiring()
  }
}
