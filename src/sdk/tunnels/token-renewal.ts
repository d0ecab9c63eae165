import { setTimeout as wait } from 'node:timers/promises'
import {
  parseRenewalResponse,
  RENEWAL_BYTES_MAX,
  RENEWAL_INTERVAL_MIN_MS,
  ENROLL_PREFIX,
} from '#core/protocol/token-renewal.ts'
import type { MuxConnection } from '#io/mux/mux-connection.ts'
import { ShortMessageReader } from '#io/mux/short-message.ts'
import { describeError } from '#std/errors.ts'
import { isObject, tryParseJson } from '#std/shape.ts'
import { buildAuthorizationHeaders, isEnrollment } from '../connect/authorization-headers.ts'
import type { ListenerTunnelOptions } from './listener-tunnel-options.ts'

/**
 * The listener asks the node at least this often when the next renewal is due. This bounds clock
 * drift to less than 1 s.
 */
const WAIT_MAX_MS = 3_600_000

/** Retry delay after the token function fails, or when the tunnel cannot open a stream. */
const RETRY_MS = 1_000
/**
 * While the token function keeps failing, the retry delay is this fraction of the time since the
 * first failure.
 */
const RETRY_DELAY_FRACTION = 1 / 8
const RETRY_MAX_MS = 30_000

/** If the node asks for the next renewal within this time, the token is about to expire. */
const NEAR_EXPIRY_MS = 2 * RENEWAL_INTERVAL_MIN_MS

const NOOP_HANDLER = { data() {}, end() {}, drain() {}, reset() {} }

export type TokenRenewalOptions = Pick<
  ListenerTunnelOptions,
  'token' | 'tokenFallback' | 'connectTimeoutMs' | 'logger' | 'endpointId'
>

/**
 * Sends the listener's current token whenever the node asks for it, so that the session and its
 * streams outlive the token used in the handshake (core/protocol/token-renewal.ts).
 */
export class TokenRenewal {
  /** Why the token could not be renewed, or undefined if renewal is working. */
  lastError: string | undefined
  private readonly conn: MuxConnection
  private readonly options: TokenRenewalOptions
  private readonly nodeIssuesTokens: boolean
  private readonly stopController = new AbortController()
  private timer: NodeJS.Timeout | undefined
  /** When the token function started failing, as a `performance.now()` timestamp. */
  private failingSinceMs: number | undefined
  /** True from the start of a renewal until the next one is scheduled, and after a refusal. */
  private isBusy = false
  /** True if the node has asked for a renewal that has not started yet. */
  private isRequested = false

  constructor(conn: MuxConnection, options: TokenRenewalOptions, nodeIssuesTokens = false) {
    this.nodeIssuesTokens = nodeIssuesTokens
    this.conn = conn
    this.options = options
  }

  /** Renews as soon as the protocol permits, because the node no longer accepts the token. */
  renewNow(): void {
    if (this.isRequested) return
    this.isRequested = true
    if (this.isBusy) return
    clearTimeout(this.timer)
    this.schedule(0)
  }

  /** Schedules the next renewal. An infinite delay schedules none. */
  schedule(delayMs: number): void {
    this.isBusy = false
    const renewInMs = this.isRequested ? 0 : delayMs
    const { isClosed, hasReceivedGoAway } = this.conn.session
    if (renewInMs === Number.POSITIVE_INFINITY || isClosed || hasReceivedGoAway) return
    this.timer =
      renewInMs > WAIT_MAX_MS
        ? setTimeout(() => this.send(''), WAIT_MAX_MS / 2)
        : setTimeout(() => void this.renew(), Math.max(renewInMs, RENEWAL_INTERVAL_MIN_MS))
    this.timer.unref()
  }

  /** Stops renewing. Called when the session closes. */
  stop(): void {
    clearTimeout(this.timer)
    this.stopController.abort()
  }

  private async renew(): Promise<void> {
    const { token, connectTimeoutMs: timeoutMs } = this.options
    const { signal } = this.stopController
    this.isBusy = true
    this.isRequested = false
    if (this.nodeIssuesTokens && isEnrollment(token) && this.failingSinceMs === undefined) {
      try {
        await token.prefetch?.(async (body) => enrollOnTunnel(this.conn, body))
      } catch (error) {
        this.lastError = describeError(error)
        return this.warn(this.lastError)
      }
    }
    const tokenSource = (isEnrollment(token) ? token.renewed : undefined) ?? token
    try {
      const { authorization } = await buildAuthorizationHeaders(tokenSource, { timeoutMs, signal })
      if (authorization === undefined) return this.onFailure('the token is empty')
      if (authorization.length > RENEWAL_BYTES_MAX) return this.onFailure('the token is too long')
      this.failingSinceMs = undefined
      this.send(authorization)
    } catch (error) {
      if (!signal.aborted) this.onFailure(describeError(error))
    }
  }

  private onFailure(reason: string): void {
    if (this.failingSinceMs === undefined) this.warn(reason)
    this.lastError = reason
    this.failingSinceMs ??= performance.now()
    const delayMs = (performance.now() - this.failingSinceMs) * RETRY_DELAY_FRACTION
    this.schedule(Math.min(Math.max(RETRY_MS, delayMs), RETRY_MAX_MS))
  }

  private send(authorization: string): void {
    this.isBusy = true
    const stream = this.conn.open(NOOP_HANDLER)
    if (stream === undefined) return this.schedule(RETRY_MS)
    stream.attach(
      new ShortMessageReader(stream, RENEWAL_BYTES_MAX, (text) =>
        this.onRenewalResponse(text, authorization),
      ),
    )
    if (authorization !== '') stream.write(Buffer.from(authorization, 'latin1'))
    stream.end()
  }

  private onRenewalResponse(text: string | undefined, authorization: string): void {
    if (text === undefined) return this.schedule(RETRY_MS)
    const renewalResponse = parseRenewalResponse(text)
    if ('error' in renewalResponse) {
      this.lastError = renewalResponse.error
      return this.warn(renewalResponse.error)
    }
    if (authorization !== '')
      this.options.tokenFallback?.onAccepted(authorization.slice('Bearer '.length))
    this.lastError =
      renewalResponse.renewInMs < NEAR_EXPIRY_MS ? 'no newer token is available' : undefined
    this.schedule(renewalResponse.renewInMs)
  }

  private warn(reason: string): void {
    const { logger, endpointId } = this.options
    logger?.warn('token not renewed', { 'endpoint-id': endpointId, reason })
  }
}

/**
 * Makes one enrollment request on a renewal stream. Resolves with the response, if any, once the
 * next stream may be opened. Rejects if the node accepts no more renewal streams on this tunnel.
 */
async function enrollOnTunnel(conn: MuxConnection, body?: object): Promise<unknown> {
  const stream = conn.open(NOOP_HANDLER)
  if (stream === undefined) return undefined
  const text = await new Promise<string | undefined>((resolve) => {
    stream.attach(new ShortMessageReader(stream, RENEWAL_BYTES_MAX, resolve))
    stream.write(Buffer.from(ENROLL_PREFIX + (body === undefined ? '' : JSON.stringify(body))))
    stream.end()
  })
  const response = tryParseJson(Buffer.from(text ?? '', 'latin1').toString())
  if (isObject(response) && typeof response['error'] === 'string')
    throw new Error(response['error'])
  await wait(RENEWAL_INTERVAL_MIN_MS, undefined, { ref: false })
  return response
}
