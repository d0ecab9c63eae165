import { Socket } from 'node:net'
import { ANSWER_MS, type ServiceDefinition } from '../../protocol/network-header.ts'
import { parseTarget } from '../../protocol/target.ts'
import { HeadRewrite, ownHost } from '../../net/http/head-rewrite.ts'
import type { TurnFlush } from '../../net/loop/turn-flush.ts'
import { HandshakeQueue } from '../../net/pool/handshake-queue.ts'
import { SocketPool } from '../../net/pool/socket-pool.ts'
import { DIAL_TIMED_OUT, describeServiceFailure } from '../../net/socket/dial-failure.ts'
import type { ServiceDialer } from '../../net/socket/socket-dialer.ts'
import { ForbiddenDial } from '../../net/socket/tcp-connection.ts'
import { ClientTls, type ClientTlsOptions } from '../../net/tls/client-tls.ts'
import { TlsDialer } from '../../net/tls/tls-dialer.ts'
import { describeError } from '../../std/errors.ts'
import { formatHostPort, type HostPort } from '../../std/host-port.ts'
import { FailureReasons } from '../service/service-failure.ts'

export interface NetworkServiceOptions {
  /** A dialer that enforces the allowlist. */
  readonly dialer: ServiceDialer
  /** Timeout for connecting to the target. */
  readonly timeoutMs: number
  readonly turn: TurnFlush
  /** Queues health checks across a network's services, so thousands cannot stall the agent. */
  readonly checks: HandshakeQueue
}

/**
 * The HTTP listener's defaults, but with fewer idle connections, as a network has many services.
 */
const KEPT = {
  idleMax: 256,
  idleTimeoutMs: 90_000,
  keepAliveMs: 30_000,
  ageMaxMs: 300_000,
  reuse: 'all',
} as const

/**
 * How long the result of a request, connection or health check is cached as the target's state.
 * Servers such as MySQL and sshd penalize hosts that connect without logging in, so healthy TCP
 * targets are checked least often.
 */
const FRESH_MS = { failed: 2_000, http: 10_000, tcp: 60_000 }

const NO_CHANGES = { set: [], setFromFile: [], remove: [] }

/** The agent's state for one network service: its connection pool and its target's reachability. */
export class NetworkService {
  readonly target: HostPort
  readonly caller: string
  readonly reasons: FailureReasons
  readonly rewrite: HeadRewrite | undefined
  /** When a stream or a status query last referred to this service. */
  usedMs = performance.now()
  private readonly options: NetworkServiceOptions
  private readonly tlsOptions: ClientTlsOptions | undefined
  private tls: ClientTls | undefined
  private readonly freshMs: number
  private kept: SocketPool | undefined
  /** Why the target is unreachable. Empty if it is reachable, undefined if unknown. */
  private cause: string | undefined
  private knownMs = 0
  private check: { readonly done: Promise<void>; cancel(): void } | undefined

  constructor(definition: ServiceDefinition, options: NetworkServiceOptions) {
    const { protocol, host: hostHeader, serverName, rootCas, insecureSkipVerify } = definition
    this.options = options
    this.target = parseTarget(definition.target) as HostPort
    this.caller = `service ${definition.id}`
    this.reasons = new FailureReasons(this.target, false)
    this.freshMs = protocol === 'tcp' ? FRESH_MS.tcp : FRESH_MS.http
    const tls = {
      ...(serverName !== undefined && { serverName }),
      ...(rootCas !== undefined && { rootCas }),
      insecureSkipVerify: insecureSkipVerify === true,
    }
    this.tlsOptions = protocol === 'https' ? tls : undefined
    const named = { ...this.target, host: serverName ?? this.target.host }
    this.rewrite = HeadRewrite.of(
      { hostHeader, requestHeaders: NO_CHANGES, responseHeaders: NO_CHANGES },
      { host: ownHost(named, this.isTls), basePath: '', logger: undefined },
    )
  }

  get isTls(): boolean {
    return this.tlsOptions !== undefined
  }

  /** Returns the HTTP connection pool, or an error message if the root CAs cannot be loaded. */
  pool(): SocketPool | string {
    if (this.kept !== undefined) return this.kept
    const tls = this.loadTls()
    if (typeof tls === 'string') return tls
    const { dialer, timeoutMs, turn } = this.options
    return (this.kept = new SocketPool({
      ...KEPT,
      address: this.target,
      dialer,
      dialTimeoutMs: timeoutMs,
      tls: tls && (() => tls),
      handshakes: tls && new HandshakeQueue(),
      turn,
    }))
  }

  /** Closes the pooled connections. Those in use close after their request. */
  release(): void {
    this.kept?.close()
    this.kept = undefined
  }

  /** Records why the target is unreachable. An empty `cause` means it was reached. */
  note(cause: string): void {
    this.cause = cause
    this.knownMs = performance.now()
  }

  /** Discards the cached reachability, which an allowlist change invalidates. */
  forget(): void {
    this.cause = undefined
    this.check?.cancel()
  }

  /**
   * Returns why the target is unreachable, or '' if it is reachable. Dials it if the cache is
   * stale.
   */
  async state(): Promise<string> {
    const freshMs = this.cause === '' ? this.freshMs : FRESH_MS.failed
    if (this.cause === undefined || performance.now() - this.knownMs >= freshMs) {
      const { done } = (this.check ??= this.beginCheck())
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, ANSWER_MS)
        void done.then(() => resolve(clearTimeout(timer)))
      })
    }
    return this.cause ?? `${formatHostPort(this.target)} has not accepted a connection yet`
  }

  /** Loads the TLS settings lazily, because parsing the root CAs takes about a millisecond. */
  private loadTls(): ClientTls | string | undefined {
    try {
      return this.tlsOptions && (this.tls ??= new ClientTls(this.tlsOptions))
    } catch (error) {
      return describeError(error)
    }
  }

  private beginCheck(): NonNullable<NetworkService['check']> {
    let resolve = (): void => {}
    const done = new Promise<void>((resolved) => {
      resolve = resolved
    })
    const end = (cause?: string): void => {
      this.check = undefined
      if (cause !== undefined) this.note(cause)
      resolve()
    }
    let cancelDial = (): void => {}
    const withdraw = this.options.checks.add('', (over) => {
      void done.then(over)
      cancelDial = this.dialOnce(end)
    })
    const cancel = (): void => {
      withdraw()
      cancelDial()
      end()
    }
    return { done, cancel }
  }

  /** Connects to the target and disconnects. Calls `onDone` asynchronously, unless cancelled. */
  private dialOnce(end: (cause: string) => void): () => void {
    const { target, options } = this
    const tls = this.loadTls()
    if (typeof tls === 'string') {
      const soon = setImmediate(end, tls)
      return () => clearImmediate(soon)
    }
    const dialer = tls ? new TlsDialer(tls, undefined, options.dialer) : options.dialer
    const timer = setTimeout(() => {
      cancelDial()
      end(describeServiceFailure(DIAL_TIMED_OUT, target, dialer))
    }, options.timeoutMs)
    const cancelDial = dialer.dial(target, {}, (outcome) => {
      clearTimeout(timer)
      if (outcome instanceof ForbiddenDial) return end(outcome.message)
      if (!(outcome instanceof Socket)) return end(describeServiceFailure(outcome, target, dialer))
      outcome.on('error', () => {}).destroy()
      end('')
    })
    return () => {
      clearTimeout(timer)
      cancelDial()
    }
  }
}
