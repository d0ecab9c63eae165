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
  /** Dials only what the allow-list permits. */
  readonly dialer: ServiceDialer
  /** How long the target may take to accept a connection. */
  readonly timeoutMs: number
  readonly turn: TurnFlush
  /** Shared by all services of a network, so that a thousand checks do not stop the agent. */
  readonly checks: HandshakeQueue
}

/** As for an HTTP listener with its default settings, but fewer: a network has many services. */
const KEPT = {
  idleMax: 256,
  idleTimeoutMs: 90_000,
  keepAliveMs: 30_000,
  ageMaxMs: 300_000,
  reuse: 'all',
} as const

/**
 * How long the outcome of a request, a connection or a check stands for the state of the target.
 * Servers such as MySQL and sshd hold connections without a login against their host, so a TCP
 * target that works is checked least often.
 */
const FRESH_MS = { failed: 2_000, http: 10_000, tcp: 60_000 }

const NO_CHANGES = { set: [], setFromFile: [], remove: [] }

/** A network service at the agent: its kept connections, and whether its target is reached. */
export class NetworkService {
  readonly target: HostPort
  readonly caller: string
  readonly reasons: FailureReasons
  readonly rewrite: HeadRewrite | undefined
  /** When a stream or a question last named it. */
  usedMs = performance.now()
  private readonly options: NetworkServiceOptions
  private readonly tlsOptions: ClientTlsOptions | undefined
  private tls: ClientTls | undefined
  private readonly freshMs: number
  private kept: SocketPool | undefined
  /** Undefined while nothing is known. The cause is '' if the target was reached. */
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

  /** The connections for requests, or the reason why the authorities cannot be used. */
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

  /** Closes the kept connections; those in use close after their request. */
  release(): void {
    this.kept?.close()
    this.kept = undefined
  }

  /** `cause` is '' if the target was reached. */
  note(cause: string): void {
    this.cause = cause
    this.knownMs = performance.now()
  }

  /** What was known of the target no longer holds, because the list has changed. */
  forget(): void {
    this.cause = undefined
    this.check?.cancel()
  }

  /** Why the target is out of reach; '' if it is not. Dials it unless that is known. */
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

  /** Loading authorities takes a millisecond, so it waits for their first use. */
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

  /** Connects and closes. Calls `end` later with the cause, unless it is cancelled. */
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
