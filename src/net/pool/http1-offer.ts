import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { errorCode } from '../../std/errors.ts'
import type { HostPort } from '../../std/host-port.ts'
import { DIAL_TIMED_OUT, DIAL_TIMEOUT_MS, isDialFailure } from '../socket/dial-failure.ts'
import type { ClientTls } from '../tls/client-tls.ts'
import { TlsDialer } from '../tls/tls-dialer.ts'

export interface Http1OfferOptions {
  readonly address: HostPort
  /** Called for every dial. */
  readonly tls: () => ClientTls
  /** The TCP keep-alive interval; 0 disables it. */
  readonly keepAliveMs: number
  /** Receives a connection on which the service negotiated HTTP/1.1. */
  readonly http1: (socket: Socket) => void
}

/** Called once, with whether the service supports HTTP/1.1 or with the dial error. */
export type Http1Answered = (answer: boolean | Error) => void

type State =
  | { readonly kind: 'unknown' }
  | { readonly kind: 'offered' }
  | { readonly kind: 'not-offered'; readonly untilMs: number }

/** How long to cache the result that a service does not support HTTP/1.1. */
const REFUSAL_MEMORY_MS = 10 * 60_000
/** A shorter TTL, for a handshake that may have failed for an unrelated reason. */
const FAILURE_MEMORY_MS = 10_000

/**
 * Detects whether a TLS service supports HTTP/1.1. Servers select the ALPN protocol by their own
 * preference (RFC 7301 §3.2), so the probe must offer only `http/1.1`. The service must select it
 * explicitly: a Go server that supports only `h2` completes the handshake without selecting
 * anything.
 *
 *        ┌── a later handshake does not select it ───┐
 *        ▼                                           │
 *     unknown ───────────── selected ───────────▶ offered
 *        └── alert, or none selected ─▶ not-offered ─┘ probed again in the background
 */
export class Http1Offer {
  private readonly options: Http1OfferOptions
  private state: State = { kind: 'unknown' }
  private waiting: Http1Answered[] = []
  /** Set while a dial is in progress. */
  private cancelDial: (() => void) | undefined

  constructor(options: Http1OfferOptions) {
    this.options = options
  }

  /** Also false while the result is unknown. */
  get isOffered(): boolean {
    return this.state.kind === 'offered'
  }

  /** Reports whether HTTP/1.1 is supported, probing if needed. `callback` may run synchronously. */
  ask(answered: Http1Answered): void {
    const { state } = this
    if (state.kind === 'offered') return answered(true)
    if (state.kind === 'unknown' || performance.now() >= state.untilMs) {
      this.cancelDial ??= this.dial()
    }
    if (state.kind === 'unknown') this.waiting.push(answered)
    else answered(false)
  }

  /**
   * Discards a positive result after another connection failed to negotiate HTTP/1.1. The service
   * may have been replaced.
   */
  doubt(): void {
    if (this.isOffered) this.state = { kind: 'unknown' }
  }

  /** Cancels the probe. Pending callbacks are never called. */
  close(): void {
    this.waiting = []
    this.cancelDial?.()
  }

  private dial(): () => void {
    const { address, tls, keepAliveMs } = this.options
    const options = {
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: keepAliveMs > 0,
      keepAliveInitialDelay: keepAliveMs,
    }
    const timeout = setTimeout(() => {
      cancel()
      this.dialled(DIAL_TIMED_OUT)
    }, DIAL_TIMEOUT_MS)
    const cancel = new TlsDialer(tls(), 'http/1.1').dial(address, options, (outcome) => {
      clearTimeout(timeout)
      this.dialled(outcome)
    })
    return () => {
      clearTimeout(timeout)
      cancel()
    }
  }

  private dialled(outcome: Socket | Error): void {
    this.cancelDial = undefined
    const answer = this.learn(outcome)
    for (const answered of this.waiting.splice(0)) answered(answer)
  }

  private learn(outcome: Socket | Error): boolean | Error {
    if (outcome instanceof TLSSocket && outcome.alpnProtocol === 'http/1.1') {
      this.state = { kind: 'offered' }
      this.options.http1(outcome)
      return true
    }
    let memoryMs = REFUSAL_MEMORY_MS
    if (outcome instanceof Error) {
      if (this.state.kind === 'unknown' && isDialFailure(outcome)) return outcome
      const isAlert = errorCode(outcome) === 'ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL'
      if (!isAlert) memoryMs = FAILURE_MEMORY_MS
    } else {
      outcome.on('error', () => {}).destroy()
    }
    this.state = { kind: 'not-offered', untilMs: performance.now() + memoryMs }
    return false
  }
}
