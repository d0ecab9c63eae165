import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { errorCode } from '#std/errors.ts'
import type { HostPort } from '#std/host-port.ts'
import { DIAL_TIMED_OUT, DIAL_TIMEOUT_MS, isDialFailure } from '../socket/dial-failure.ts'
import type { ServiceDialer } from '../socket/socket-dialer.ts'
import type { ClientTls } from '../tls/client-tls.ts'
import { TlsDialer } from '../tls/tls-dialer.ts'
import type { ConnectionLimit } from './connection-limit.ts'

export interface Http1ProbeOptions {
  readonly address: HostPort
  /** Runs a dial once the service's connection limit permits it. */
  readonly reserve: ConnectionLimit['reserve']
  /** Returns the current TLS settings. Called for every dial. */
  readonly tls: () => ClientTls
  /** The TCP keep-alive interval; 0 disables it. */
  readonly keepAliveMs: number
  /** Receives a connection on which the service negotiated HTTP/1.1. */
  readonly onHttp1Socket: (socket: Socket) => void
}

/** Called once, with whether the service supports HTTP/1.1 or with the dial error. */
export type Http1ProbeCallback = (result: boolean | Error) => void

type State =
  | { readonly kind: 'unknown' }
  | { readonly kind: 'offered' }
  | { readonly kind: 'not-offered'; readonly expiresAtMs: number }

/** How long to cache the result that a service does not support HTTP/1.1. */
const UNSUPPORTED_TTL_MS = 10 * 60_000
/**
 * How long to cache a failed handshake. This is shorter because the failure may be unrelated to
 * ALPN.
 */
const FAILURE_TTL_MS = 10_000

/**
 * Detects whether a TLS service supports HTTP/1.1. Servers select the ALPN protocol by their own
 * preference (RFC 7301 §3.2), so the probe must offer only `http/1.1`. The service must select
 * `http/1.1` explicitly: a Go server that supports only `h2` completes the handshake without
 * selecting anything.
 *
 *        ┌── a later handshake does not select it ───┐
 *        ▼                                           │
 *     unknown ───────────── selected ───────────▶ offered
 *        └── alert, or none selected ─▶ not-offered ─┘ probed again in the background
 */
export class Http1AlpnProbe {
  private readonly options: Http1ProbeOptions
  private state: State = { kind: 'unknown' }
  private callbacks: Http1ProbeCallback[] = []
  /** Cancels the ALPN probe. Set only while a probe is in progress. */
  private cancelDial: (() => void) | undefined

  constructor(options: Http1ProbeOptions) {
    this.options = options
  }

  /** Whether the service is known to support HTTP/1.1. */
  get isHttp1Supported(): boolean {
    return this.state.kind === 'offered'
  }

  /** Reports whether HTTP/1.1 is supported, probing if needed. `callback` may run synchronously. */
  check(callback: Http1ProbeCallback): void {
    const { state } = this
    if (state.kind === 'offered') return callback(true)
    if (state.kind === 'unknown' || performance.now() >= state.expiresAtMs) {
      this.cancelDial ??= this.options.reserve({ start: (dialer) => this.dial(dialer) })
    }
    if (state.kind === 'unknown') this.callbacks.push(callback)
    else callback(false)
  }

  /**
   * Invalidates the cached HTTP/1.1 support. Call when a connection fails to negotiate HTTP/1.1,
   * since the service may have been replaced.
   */
  invalidate(): void {
    if (this.isHttp1Supported) this.state = { kind: 'unknown' }
  }

  /** Cancels the probe. Pending callbacks are never called. */
  close(): void {
    this.callbacks = []
    this.cancelDial?.()
  }

  private dial(dialer: ServiceDialer): () => void {
    const { address, tls, keepAliveMs } = this.options
    const options = {
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: keepAliveMs > 0,
      keepAliveInitialDelay: keepAliveMs,
    }
    const timeout = setTimeout(() => {
      cancel()
      this.onDialled(DIAL_TIMED_OUT)
    }, DIAL_TIMEOUT_MS)
    const cancel = new TlsDialer(tls(), 'http/1.1', dialer).dial(address, options, (outcome) => {
      clearTimeout(timeout)
      this.onDialled(outcome)
    })
    return () => {
      clearTimeout(timeout)
      cancel()
    }
  }

  private onDialled(outcome: Socket | Error): void {
    this.cancelDial = undefined
    const result = this.recordOutcome(outcome)
    for (const callback of this.callbacks.splice(0)) callback(result)
  }

  private recordOutcome(outcome: Socket | Error): boolean | Error {
    if (outcome instanceof TLSSocket && outcome.alpnProtocol === 'http/1.1') {
      this.state = { kind: 'offered' }
      this.options.onHttp1Socket(outcome)
      return true
    }
    let ttlMs = UNSUPPORTED_TTL_MS
    if (outcome instanceof Error) {
      if (this.state.kind === 'unknown' && isDialFailure(outcome)) return outcome
      const isAlpnAlert = errorCode(outcome) === 'ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL'
      if (!isAlpnAlert) ttlMs = FAILURE_TTL_MS
    } else {
      outcome.on('error', () => {}).destroy()
    }
    this.state = { kind: 'not-offered', expiresAtMs: performance.now() + ttlMs }
    return false
  }
}
