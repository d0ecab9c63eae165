import { setTimeout as delay } from 'node:timers/promises'
import type { Logger } from '#io/log/logger.ts'
import { MuxSharedState } from '#io/mux/mux-connection.ts'
import { encodeLatin1 } from '#io/net/http/latin1.ts'
import type { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import { Http2Pool } from '#io/net/pool/http2-pool.ts'
import { SocketPool } from '#io/net/pool/socket-pool.ts'
import { loadClientTls } from '#io/net/tls/client-tls-files.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import { BALANCER_LIMIT_HINT } from '#sdk/connect/connect-advice.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { CodedError } from '#std/errors.ts'
import type { HostPort } from '#std/host-port.ts'
import { randomBelow } from '#std/prng.ts'
import { BenchClient, type BenchClientEvents } from './bench-client.ts'
import type { BenchReport } from './bench-report.ts'
import { BenchUpstream } from './bench-upstream.ts'
import { Http2BenchClient } from './http2-bench-client.ts'
import type { BenchHttpConfig } from './settings.ts'
import { BenchStats } from './bench-stats.ts'

/**
 * Why a benchmark could not start:
 *
 * - `upstreams`: the upstreams failed to connect.
 * - `endpoints`: the upstreams connected, but requests are not reaching them.
 */
export type BenchErrorCode = 'upstreams' | 'endpoints'

export class BenchError extends CodedError<BenchErrorCode> {
  override readonly name = 'BenchError'
}

/**
 * Client request timeout. This value is longer than the server's timeouts, so the client sees the
 * server's error response instead of timing out first.
 */
const REQUEST_TIMEOUT_MS = 60_000
const TCP_KEEP_ALIVE_MS = 30_000
const HEAD_BYTES_MAX = 64 * 1024

/**
 * Implements `piko cluster bench`. Runs clients and upstreams in one process and sends traffic
 * between them through a running Piko server.
 *
 *     client ─┐                                     ┌─ upstream
 *     client ─┼─ keep-alive ─▶ proxy-url ┊ upstream-url ─┼─ upstream
 *     client ─┘                                     └─ upstream
 */
export class HttpBench {
  private readonly config: BenchHttpConfig
  private readonly endpointIds: readonly string[]
  private readonly upstreams: readonly BenchUpstream[]
  private readonly http1Pool: SocketPool
  private readonly http2Pool: Http2Pool
  private readonly body: string
  private readonly token: string
  private readonly stats = new BenchStats()

  constructor(config: BenchHttpConfig, logger: Logger) {
    this.config = config
    this.body = 'x'.repeat(config.size)
    this.token = config.connect.token.reveal()
    // Use no more endpoints than upstreams, since an endpoint without an upstream only returns
    // errors.
    const endpointCount = Math.min(config.endpoints, config.upstreams)
    this.endpointIds = Array.from({ length: endpointCount }, (_, index) => `bench-${index}`)
    const runtime = new MuxSharedState()
    const tls = loadClientTls(config.connect.tls)
    this.upstreams = this.createUpstreams(runtime, tls, logger.child('upstream'))
    const address = parseProxyAddress(config.connect.proxyUrl, tls)
    this.http1Pool = createHttp1Pool(address, runtime.flusher)
    this.http2Pool = createHttp2Pool(address)
  }

  /** Number of completed requests, whether successful or failed. */
  get doneCount(): number {
    return this.stats.count
  }

  /**
   * Connects the upstreams, waits until every endpoint is reachable, then sends all requests.
   * Rejects with a BenchError if the upstreams cannot be reached. Aborting `signal` stops the run
   * early and still returns a report.
   */
  async run(signal: AbortSignal): Promise<BenchReport> {
    try {
      await this.connect()
      const startedMs = performance.now()
      await this.sendAll(this.config.requests, signal)
      return this.stats.report(performance.now() - startedMs)
    } finally {
      for (const upstream of this.upstreams) upstream.close()
      this.http1Pool.close()
      this.http2Pool.close()
    }
  }

  private async connect(): Promise<void> {
    const { timeoutMs } = this.config.connect
    const deadlineMs = performance.now() + timeoutMs
    for (const upstream of this.upstreams) upstream.start()
    const allConnected = Promise.all(this.upstreams.map(async ({ ready }) => ready))
    try {
      await withTimeout(allConnected, timeoutMs)
      // The upstreams must be connected at the same time, not take each other's connections.
      await retryUntilSuccess(
        async () =>
          this.upstreams.every(({ isConnected }) => isConnected) ? undefined : 'timeout',
        deadlineMs,
      )
    } catch (error) {
      throw this.explainConnectFailure(error)
    }
    // In a cluster, it takes a moment for gossip to propagate every endpoint to every node.
    const probes = this.endpointIds.map(async (endpointId) => {
      return retryUntilSuccess(async () => this.probe(endpointId), deadlineMs)
    })
    await Promise.all(probes).catch((cause: unknown) => {
      throw new BenchError('endpoints', 'requests are not reaching the upstreams', { cause })
    })
  }

  /** Reports how many upstreams connected. `error` is a node's rejection or the timeout. */
  private explainConnectFailure(error: unknown): BenchError {
    const missing = this.upstreams.filter(({ isConnected }) => !isConnected)
    const total = this.upstreams.length
    const isRejected = error instanceof PikoError
    const lastFailure = missing.find((upstream) => upstream.lastFailureReason)?.lastFailureReason
    const cause = isRejected ? error : (lastFailure ?? error)
    if (isRejected || missing.length === total)
      return new BenchError('upstreams', 'the upstreams cannot connect to the server', { cause })
    const summary = `only ${total - missing.length} of ${total} upstreams connected`
    const isFromNode = cause instanceof PikoError && cause.serverCode !== undefined
    const hint = `; unless a longer --connect.timeout connects more, ${BALANCER_LIMIT_HINT}`
    return new BenchError('upstreams', isFromNode ? summary : summary + hint, { cause })
  }

  /**
   * Sends one request that is excluded from the results. Returns the failure kind, or undefined on
   * success.
   */
  private async probe(endpointId: string): Promise<string | undefined> {
    let failureKind: string | undefined
    const endpointIds = [endpointId]
    await new Promise<void>((onFinished) => {
      this.startClient({
        nextEndpointId: () => endpointIds.pop(),
        succeeded: () => {},
        failed: (kind) => {
          failureKind = kind
        },
        onFinished,
      })
    })
    return failureKind
  }

  private async sendAll(requestCount: number, signal: AbortSignal): Promise<void> {
    let remainingRequests = requestCount
    const nextEndpointId = (): string | undefined => {
      if (remainingRequests === 0 || signal.aborted) return undefined
      remainingRequests -= 1
      const index = randomBelow(Math.random, this.endpointIds.length)
      return this.endpointIds[index]
    }
    const clients = Array.from({ length: this.config.clients }, async () => {
      return new Promise<void>((onFinished) => {
        const { stats } = this
        const succeeded = (durationMs: number): void => stats.succeeded(durationMs)
        this.startClient({
          nextEndpointId,
          succeeded,
          failed: (kind) => stats.failed(kind),
          onFinished,
        })
      })
    })
    await Promise.all(clients)
  }

  private startClient(events: BenchClientEvents): void {
    const { http1Pool, http2Pool, config } = this
    const options = { ...events, timeoutMs: REQUEST_TIMEOUT_MS }
    if (config.http2) {
      const { host: authority } = new URL(config.connect.proxyUrl)
      const body = Buffer.from(this.body)
      new Http2BenchClient({
        ...options,
        pool: http2Pool,
        authority,
        token: this.token,
        body,
      }).send()
    } else {
      const buildRequest = (endpointId: string): string => this.buildRequest(endpointId)
      new BenchClient({ ...options, pool: http1Pool, buildRequest, size: config.size }).send()
    }
  }

  private buildRequest(endpointId: string): string {
    const { host } = new URL(this.config.connect.proxyUrl)
    const authorization = this.token && `Authorization: Bearer ${this.token}\r\n`
    const headers = `Host: ${host}\r\n${authorization}X-Piko-Endpoint: ${endpointId}`
    const lengthHeader = `Content-Length: ${this.body.length}`
    return `POST / HTTP/1.1\r\n${headers}\r\n${lengthHeader}\r\n\r\n${this.body}`
  }

  private createUpstreams(
    runtime: MuxSharedState,
    tls: ClientTls,
    logger: Logger,
  ): BenchUpstream[] {
    const { connect, upstreams } = this.config
    const response = encodeLatin1(
      `HTTP/1.1 200 OK\r\nContent-Length: ${this.body.length}\r\n\r\n${this.body}`,
    )
    return Array.from({ length: upstreams }, (_, index) => {
      const endpointId = this.endpointIds[index % this.endpointIds.length] as string
      const options = {
        url: connect.upstreamUrl,
        endpointId,
        connectTimeoutMs: connect.timeoutMs,
        token: this.token,
        tls: () => tls,
        runtime,
      }
      return new BenchUpstream(options, response, logger)
    })
  }
}

interface ProxyAddress extends HostPort {
  readonly tls: (() => ClientTls) | undefined
}

function parseProxyAddress(proxyUrl: string, clientTls: ClientTls): ProxyAddress {
  const { protocol, hostname, port } = new URL(proxyUrl)
  const isSecure = protocol === 'https:'
  return {
    host: hostname.replace(/^\[(.*)\]$/, '$1'),
    port: port === '' ? (isSecure ? 443 : 80) : Number(port),
    tls: isSecure ? () => clientTls : undefined,
  }
}

/** Creates a pool that is used only for dialing. Each client keeps its own socket open. */
function createHttp1Pool(address: ProxyAddress, flusher: BatchFlusher): SocketPool {
  return new SocketPool({
    address,
    tls: address.tls,
    idleSocketsMax: 0,
    idleTimeoutMs: 0,
    keepAliveMs: TCP_KEEP_ALIVE_MS,
    ageMaxMs: 0,
    reuse: 'none',
    flusher,
  })
}

function createHttp2Pool(address: ProxyAddress): Http2Pool {
  return new Http2Pool({
    address,
    tls: address.tls,
    headBytesMax: HEAD_BYTES_MAX,
    idleTimeoutMs: REQUEST_TIMEOUT_MS,
    ageMaxMs: 0,
    keepAliveMs: TCP_KEEP_ALIVE_MS,
    onHttp1Socket: (socket) => socket.destroy(),
  })
}

/** Settles with the result of `promise`, or rejects after `timeoutMs`. */
async function withTimeout<Value>(promise: Promise<Value>, timeoutMs: number): Promise<Value> {
  const timer = new AbortController()
  const timeout = delay(timeoutMs, undefined, { signal: timer.signal }).then((): never => {
    throw new Error('timeout')
  })
  try {
    return await Promise.race([promise, timeout])
  } finally {
    timer.abort()
  }
}

const RETRY_INTERVAL_MS = 50

/**
 * Retries `attempt` until it returns undefined (success). Once the deadline has passed, rejects
 * with the failure reason from the last attempt.
 */
async function retryUntilSuccess(
  attempt: () => Promise<string | undefined>,
  deadlineMs: number,
): Promise<void> {
  for (let reason = await attempt(); reason !== undefined; reason = await attempt()) {
    if (performance.now() > deadlineMs) throw new Error(reason)
    await delay(RETRY_INTERVAL_MS)
  }
}
