import { request as httpRequest } from 'node:http'
import { Socket } from 'node:net'
import { headerValue, type RawHeaders, withoutHeader } from '#core/http/headers.ts'
import { withoutHopByHop } from '#core/http/hop-by-hop.ts'
import type { HeadRewriter } from '#io/net/http/head-rewrite.ts'
import { CHECK_TIMEOUT_MS } from '#io/net/pool/health-check.ts'
import type { ServiceDialer } from '#io/net/socket/socket-dialer.ts'
import { skipFirstPendingReadCheck } from '#io/net/tls/pending-read-check.ts'
import type { ServiceAddress } from './service-address.ts'

interface RequestHead {
  readonly target: string
  readonly headers: Readonly<RawHeaders>
}

export interface WebSocketOriginCheckOptions {
  readonly service: ServiceAddress
  readonly dialer: () => ServiceDialer
  readonly rewrite: HeadRewriter | undefined
}

/** Minimum time between probes, because browsers retry a failed WebSocket indefinitely. */
const PROBE_INTERVAL_MS = 10_000
const UPGRADE_HEADERS = ['Connection', 'Upgrade', 'Upgrade', 'websocket']

/**
 * Detects a service that serves its pages, but rejects their WebSockets because of `Origin`.
 *
 * The failure alone does not show the cause: services answer 403 or drop the connection for an
 * unknown path or a missing login, too. So the handshake is repeated with and without `Origin`.
 * Only handshakes from the service's own pages are repeated, and no message is ever sent.
 */
export class WebSocketOriginCheck {
  private readonly options: WebSocketOriginCheckOptions
  private hasServedPage = false
  /** The latest failed handshake, until it is probed. */
  private suspect: RequestHead | undefined
  /** The path of the WebSocket that is known to fail because of its `Origin`. */
  private rejectedPath: string | undefined
  private nextProbeMs = 0

  constructor(options: WebSocketOriginCheckOptions) {
    this.options = options
  }

  get isRejected(): boolean {
    return this.rejectedPath !== undefined
  }

  recordResponse(request: RequestHead, status: number): void {
    if (status >= 400) this.recordFailure(request)
    else this.hasServedPage = true
  }

  /** Records a request that the service rejected, or dropped without a valid response. */
  recordFailure(request: RequestHead): void {
    if (this.hasServedPage && isSameOriginWebSocket(request)) this.suspect = request
  }

  recordUpgrade(request: RequestHead): void {
    if (!this.isRejected || !isSameOriginWebSocket(request)) return
    if (getPath(request) === this.rejectedPath) this.rejectedPath = this.suspect = undefined
  }

  /** Finds out whether the latest failed handshake failed because of its `Origin`. */
  async probe(nowMs: number): Promise<void> {
    const { suspect } = this
    if (suspect === undefined || this.isRejected || nowMs < this.nextProbeMs) return
    this.suspect = undefined
    this.nextProbeMs = nowMs + PROBE_INTERVAL_MS
    const clientHeaders = withoutHopByHop(suspect.headers)
    const headers = this.options.rewrite?.request('GET', clientHeaders) ?? clientHeaders
    if (!(await this.isAccepted(suspect.target, withoutHeader(headers, 'origin')))) return
    // The first failure may have had another cause, such as a restart.
    if (!(await this.isAccepted(suspect.target, headers))) this.rejectedPath = getPath(suspect)
  }

  /** Sends a WebSocket handshake to the service, and closes the connection after the response. */
  private async isAccepted(target: string, headers: Readonly<RawHeaders>): Promise<boolean> {
    const { service, dialer } = this.options
    const socket = await new Promise((resolve) => dialer().dial(service, {}, resolve))
    if (!(socket instanceof Socket)) return false
    socket.on('error', () => {}).unref()
    const isAccepted = await new Promise<boolean>((resolve, reject) => {
      httpRequest({
        createConnection: () => skipFirstPendingReadCheck(socket),
        path: service.basePath + target,
        headers: [...headers, ...UPGRADE_HEADERS],
        signal: AbortSignal.timeout(CHECK_TIMEOUT_MS),
      })
        .on('upgrade', () => resolve(true))
        .on('response', () => resolve(false))
        .on('error', reject)
        .end()
    }).catch(() => false)
    socket.destroy()
    return isAccepted
  }
}

/** Whether the request comes from a page of the host that it is sent to. */
export function isSameOrigin(headers: Readonly<RawHeaders>): boolean {
  const originHost = headerValue(headers, 'origin')?.replace(/^https?:\/\//, '')
  return originHost !== undefined && originHost === headerValue(headers, 'host')
}

function isSameOriginWebSocket({ headers }: RequestHead): boolean {
  return headerValue(headers, 'upgrade')?.toLowerCase() === 'websocket' && isSameOrigin(headers)
}

function getPath({ target }: RequestHead): string {
  return target.replace(/\?.*/, '')
}
