import { Socket } from 'node:net'
import { QUERY_RESPONSE_TIMEOUT_MS, type ServiceDefinition } from '#core/protocol/network-header.ts'
import { parseTarget } from '#core/protocol/target.ts'
import { HeadRewriter, formatServiceHost } from '#io/net/http/head-rewrite.ts'
import type { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import { HandshakeQueue } from '#io/net/pool/handshake-queue.ts'
import { SocketPool } from '#io/net/pool/socket-pool.ts'
import { DIAL_TIMED_OUT, describeServiceFailure } from '#io/net/socket/dial-failure.ts'
import type { ServiceDialer } from '#io/net/socket/socket-dialer.ts'
import { ForbiddenDialError } from '#io/net/socket/tcp-connection.ts'
import { ClientTls, type ClientTlsOptions } from '#io/net/tls/client-tls.ts'
import { TlsDialer } from '#io/net/tls/tls-dialer.ts'
import { describeError } from '#std/errors.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { FailureReasons } from '../service/service-failure.ts'

export interface NetworkServiceOptions {
  /** A dialer that enforces the allowlist. */
  readonly dialer: ServiceDialer
  /** Timeout for connecting to the target. */
  readonly timeoutMs: number
  readonly flusher: BatchFlusher
  /**
   * Limits concurrent health checks across a network's services, so that thousands of checks cannot
   * stall the agent.
   */
  readonly healthCheckQueue: HandshakeQueue
}

/**
 * Connection pool settings. These match the HTTP listener's defaults, except for a lower idle
 * limit, because a network has many services.
 */
const POOL_OPTIONS = {
  idleSocketsMax: 256,
  idleTimeoutMs: 90_000,
  keepAliveMs: 30_000,
  ageMaxMs: 300_000,
  reuse: 'all',
} as const

/**
 * How long a target's health state is cached after a request, connection or health check. A TCP
 * target stays healthy until a client fails to connect. A health check connects without logging in,
 * and MySQL and MariaDB block a host after enough of those, however far apart they are.
 */
const HEALTH_STATE_TTL_MS = { failed: 2_000, http: 10_000, tcp: Infinity }

const NO_CHANGES = { set: [], setFromFile: [], remove: [] }

/** The agent's state for one network service: its connection pool and its target's reachability. */
export class NetworkService {
  readonly id: string
  readonly target: HostPort
  readonly targetText: string
  readonly caller: string
  readonly failureReasons: FailureReasons
  readonly rewrite: HeadRewriter | undefined
  /** When a stream or a status query last referred to this service. */
  lastUsedMs = performance.now()
  /** False if the service replaces the Host header, or the hint has been logged. */
  mayReportInvalidHost: boolean
  private readonly options: NetworkServiceOptions
  private readonly tlsOptions: ClientTlsOptions | undefined
  private tls: ClientTls | undefined
  private readonly healthStateTtlMs: number
  private socketPool: SocketPool | undefined
  /** Why the target is unreachable. Empty if it is reachable, undefined if unknown. */
  private cause: string | undefined
  private checkedAtMs = 0
  private pendingCheck: { readonly done: Promise<void>; cancel(): void } | undefined

  constructor(definition: ServiceDefinition, options: NetworkServiceOptions) {
    const { protocol, host: hostHeader, serverName, rootCas, insecureSkipVerify } = definition
    this.options = options
    this.target = parseTarget(definition.target) as HostPort
    this.targetText = formatHostPort(this.target)
    this.mayReportInvalidHost = hostHeader === 'preserve'
    this.id = definition.id
    this.caller = `service ${definition.id}`
    this.failureReasons = new FailureReasons(this.target, false)
    this.healthStateTtlMs = protocol === 'tcp' ? HEALTH_STATE_TTL_MS.tcp : HEALTH_STATE_TTL_MS.http
    const tls = {
      ...(serverName !== undefined && { serverName }),
      ...(rootCas !== undefined && { rootCas }),
      insecureSkipVerify: insecureSkipVerify === true,
    }
    this.tlsOptions = protocol === 'https' ? tls : undefined
    const tlsTarget = { ...this.target, host: serverName ?? this.target.host }
    this.rewrite = HeadRewriter.of(
      { hostHeader, requestHeaders: NO_CHANGES, responseHeaders: NO_CHANGES },
      {
        host: formatServiceHost(tlsTarget, this.isTls),
        isTls: this.isTls,
        basePath: '',
        logger: undefined,
      },
    )
  }

  get isTls(): boolean {
    return this.tlsOptions !== undefined
  }

  /** Returns the HTTP connection pool, or an error message if the root CAs cannot be loaded. */
  getPool(): SocketPool | string {
    if (this.socketPool !== undefined) return this.socketPool
    const tls = this.loadTls()
    if (typeof tls === 'string') return tls
    const { dialer, timeoutMs, flusher } = this.options
    return (this.socketPool = new SocketPool({
      budget: CLIENT_BUDGET,
      ...POOL_OPTIONS,
      address: this.target,
      dialer,
      dialTimeoutMs: timeoutMs,
      tls: tls && (() => tls),
      handshakes: tls && new HandshakeQueue(),
      flusher,
    }))
  }

  /** Closes the connection pool. Connections in use are closed when their request finishes. */
  release(): void {
    this.socketPool?.close()
    this.socketPool = undefined
  }

  /**
   * Records the result of an attempt to reach the target. `cause` is the failure reason, or empty
   * on success.
   */
  recordResult(cause: string): void {
    this.cause = cause
    this.checkedAtMs = performance.now()
  }

  /** Clears the cached health state. Called when the allowlist changes. */
  resetState(): void {
    this.cause = undefined
    this.pendingCheck?.cancel()
  }

  /**
   * Returns why the target is unreachable, or '' if it is reachable. Runs a health check first if
   * the cached state has expired.
   */
  async getFailureCause(): Promise<string> {
    const healthStateTtlMs = this.cause === '' ? this.healthStateTtlMs : HEALTH_STATE_TTL_MS.failed
    if (this.cause === undefined || performance.now() - this.checkedAtMs >= healthStateTtlMs) {
      const { done } = (this.pendingCheck ??= this.startCheck())
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, QUERY_RESPONSE_TIMEOUT_MS)
        void done.then(() => resolve(clearTimeout(timer)))
      })
    }
    return this.cause ?? `${this.targetText} has not accepted a connection yet`
  }

  /** Loads the TLS settings lazily, because parsing the root CAs takes about a millisecond. */
  private loadTls(): ClientTls | string | undefined {
    try {
      return this.tlsOptions && (this.tls ??= new ClientTls(this.tlsOptions, 'service'))
    } catch (error) {
      return describeError(error)
    }
  }

  private startCheck(): NonNullable<NetworkService['pendingCheck']> {
    let resolve = (): void => {}
    const done = new Promise<void>((resolveDone) => {
      resolve = resolveDone
    })
    const finish = (cause?: string): void => {
      this.pendingCheck = undefined
      if (cause !== undefined) this.recordResult(cause)
      resolve()
    }
    let cancelDial = (): void => {}
    const dequeue = this.options.healthCheckQueue.add('', (releaseSlot) => {
      void done.then(releaseSlot)
      cancelDial = this.dialOnce(finish)
    })
    const cancel = (): void => {
      dequeue()
      cancelDial()
      finish()
    }
    return { done, cancel }
  }

  /**
   * Runs one health check by connecting to the target and disconnecting. Calls `onDone`
   * asynchronously, unless cancelled.
   */
  private dialOnce(onDone: (cause: string) => void): () => void {
    const { target, options } = this
    const tls = this.loadTls()
    if (typeof tls === 'string') {
      const immediateHandle = setImmediate(onDone, tls)
      return () => clearImmediate(immediateHandle)
    }
    const tcpDialer = this.socketPool?.limit ?? options.dialer
    const dialer = tls ? new TlsDialer(tls, undefined, tcpDialer) : tcpDialer
    const timer = setTimeout(() => {
      cancelDial()
      onDone(describeServiceFailure(DIAL_TIMED_OUT, target, dialer))
    }, options.timeoutMs)
    const cancelDial = dialer.dial(target, {}, (result) => {
      clearTimeout(timer)
      if (result instanceof ForbiddenDialError) return onDone(result.message)
      if (!(result instanceof Socket)) return onDone(describeServiceFailure(result, target, dialer))
      result.on('error', () => {}).destroy()
      onDone('')
    })
    return () => {
      clearTimeout(timer)
      cancelDial()
    }
  }
}
