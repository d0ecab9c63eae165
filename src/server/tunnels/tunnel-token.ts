import {
  RENEWAL_BYTES_MAX,
  RENEWAL_PAUSE_MS,
  serializeRenewalAnswer,
  type RenewalAnswer,
} from '../../protocol/token-renewal.ts'
import type { Grant } from '../../auth/grant.ts'
import { whenKnown } from '../../auth/port-gate.ts'
import { ShortMessage } from '../../mux/short-message.ts'
import type { Stream } from '../../yamux/session.ts'
import { renewInMs, TokenExpiry, type TokenTerm } from './token-expiry.ts'
import type { UpstreamError } from './upstream-errors.ts'

/** How long a listener may take to send its token. */
const SEND_MS = 30_000

/** A token that has passed the checks of the handshake. */
export interface AdmittedToken extends TokenTerm {
  /** The permissions of the token; undefined without one. */
  readonly grant: Grant | undefined
}

export interface TunnelTokenHandler {
  /** Checks the value of an Authorization field as the handshake does. Never rejects. */
  check(
    authorization: string,
  ): AdmittedToken | UpstreamError | Promise<AdmittedToken | UpstreamError>
  /** The tunnel has this token from now on. */
  renewed(token: AdmittedToken): void
  /** The tunnel keeps the token that it has, until that ends. */
  renewalRefused(reason: string): void
  /** The listener has to dial again with a fresh token. At most once. */
  expiring(): void
  /** The token has expired. After `expiring`, and last. */
  expired(): void
  /** The listener opened a stream out of turn. */
  violated(): void
}

/**
 * The token of a tunnel, from one renewal to the next (protocol/token-renewal.ts):
 *
 *     ready ──stream──▶ busy ──refused──▶ over ──last seconds──▶ expiring ──▶ expired
 *       ▲                │
 *       └────renewed─────┘
 *
 * The token of a listener that cannot renew begins in `over`. A token that expires in `ready` or
 * `busy` takes the last three steps at once.
 */
export class TunnelToken {
  private readonly handler: TunnelTokenHandler
  private expiry: TokenExpiry
  private state: 'ready' | 'busy' | 'over'
  /** Whether the last seconds have begun, and the listener was not asked to dial again. */
  private isDue = false
  private answeredMs = Number.NEGATIVE_INFINITY
  private deadline: NodeJS.Timeout | undefined

  constructor(term: TokenTerm, isRenewable: boolean, handler: TunnelTokenHandler) {
    this.handler = handler
    this.state = isRenewable ? 'ready' : 'over'
    this.expiry = this.watch(term)
  }

  /** The listener opened a stream. */
  accepted(stream: Stream): void {
    // Half of the pause, since timers may fire early.
    const isEarly = performance.now() - this.answeredMs < RENEWAL_PAUSE_MS / 2
    if (this.state !== 'ready' || isEarly) {
      stream.reset()
      return this.handler.violated()
    }
    this.state = 'busy'
    this.deadline = setTimeout(() => this.refuse(stream, 'the token did not arrive'), SEND_MS)
    stream.attach(new ShortMessage(stream, RENEWAL_BYTES_MAX, (text) => this.read(stream, text)))
  }

  /** The tunnel has ended. */
  stop(): void {
    this.state = 'over'
    this.isDue = false
    this.expiry.stop()
    clearTimeout(this.deadline)
  }

  private watch(term: TokenTerm): TokenExpiry {
    return new TokenExpiry(term, {
      expiring: () => {
        this.isDue = true
        if (this.state === 'over') this.endRenewals()
      },
      expired: () => {
        this.endRenewals()
        this.handler.expired()
      },
    })
  }

  private read(stream: Stream, authorization: string | undefined): void {
    clearTimeout(this.deadline)
    if (authorization === undefined)
      return this.refuse(stream, 'the token is incomplete or too long')
    if (authorization === '') return this.conclude(stream, undefined)
    void whenKnown(this.handler.check(authorization), (token) =>
      'error' in token ? this.refuse(stream, token.error) : this.conclude(stream, token),
    )
  }

  private conclude(stream: Stream, token: AdmittedToken | undefined): void {
    // The old token has expired meanwhile, or the tunnel has ended.
    if (this.state !== 'busy') return stream.reset()
    if (token !== undefined) {
      this.expiry.stop()
      this.isDue = false
      this.expiry = this.watch(token)
      this.handler.renewed(token)
    }
    this.state = 'ready'
    this.answer(stream, { renewInMs: renewInMs(this.expiry.term) })
  }

  private refuse(stream: Stream, error: string): void {
    if (this.state !== 'busy') return stream.reset()
    this.answer(stream, { error })
    this.handler.renewalRefused(error)
    this.endRenewals()
  }

  private answer(stream: Stream, answer: RenewalAnswer): void {
    this.answeredMs = performance.now()
    stream.write(Buffer.from(serializeRenewalAnswer(answer)))
    stream.finish()
  }

  /** Not before its time: a listener that is asked to dial again counts against no quota. */
  private endRenewals(): void {
    this.state = 'over'
    if (!this.isDue) return
    this.isDue = false
    this.handler.expiring()
  }
}
