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
  /** Interval of TCP keep-alive probes; 0 is none. */
  readonly keepAliveMs: number
  /** Receives the connection on which the service chose HTTP/1.1. */
  readonly http1: (socket: Socket) => void
}

/** Called once: with whether the service offers HTTP/1.1, or with why it cannot be reached. */
export type Http1Answered = (answer: boolean | Error) => void

type State =
  | { readonly kind: 'unknown' }
  | { readonly kind: 'offered' }
  | { readonly kind: 'not-offered'; readonly untilMs: number }

/** How long it takes until a service that did not choose HTTP/1.1 is asked again. */
const REFUSAL_MEMORY_MS = 10 * 60_000
/** The same after a handshake that may have failed for another reason. */
const FAILURE_MEMORY_MS = 10_000

/**
 * Whether a TLS service offers HTTP/1.1. Servers choose a protocol by their own order (RFC 7301
 * §3.2), so only a handshake that names nothing but `http/1.1` can tell. A service must choose it
 * by name: Go's TLS chooses nothing and completes the handshake when it has only `h2`.
 *
 *        ┌── a later handshake does not choose it ──┐
 *        ▼                                          │
 *     unknown ────────────── chosen ───────────▶ offered
 *        └── alert, or nothing chosen ─▶ not-offered ─┘ asked again, while requests go on
 */
export class Http1Offer {
  private readonly options: Http1OfferOptions
  private state: State = { kind: 'unknown' }
  private waiting: Http1Answered[] = []
  /** Set during a dial. */
  private cancelDial: (() => void) | undefined

  constructor(options: Http1OfferOptions) {
    this.options = options
  }

  /** False also while it is unknown. */
  get isOffered(): boolean {
    return this.state.kind === 'offered'
  }

  /** `answered` may be called before this returns. */
  ask(answered: Http1Answered): void {
    const { state } = this
    if (state.kind === 'offered') return answered(true)
    if (state.kind === 'unknown' || performance.now() >= state.untilMs) {
      this.cancelDial ??= this.dial()
    }
    if (state.kind === 'unknown') this.waiting.push(answered)
    else answered(false)
  }

  /** The service has not chosen HTTP/1.1 on another connection. It may have been replaced. */
  doubt(): void {
    if (this.isOffered) this.state = { kind: 'unknown' }
  }

  /** Requests that wait for an answer are forgotten. */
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
