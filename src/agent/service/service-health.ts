import { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { CHECK_INTERVAL_MS, CHECK_TIMEOUT_MS, type HealthCheck } from '#io/net/pool/health-check.ts'
import { DIAL_TIMED_OUT } from '#io/net/socket/dial-failure.ts'
import { type ServiceDialer, SocketDialer } from '#io/net/socket/socket-dialer.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import type { HostPort } from '#std/host-port.ts'

export interface ServiceHealthOptions {
  readonly address: HostPort
  readonly dialer?: ServiceDialer
  /** TLS settings, if the service uses TLS. */
  readonly tls: (() => ClientTls) | undefined
  /** An active health check. If set, its result replaces passive health tracking. */
  readonly check?: Pick<HealthCheck, 'isUp'> | undefined
}

/**
 * Passive health tracking for a listener's service. A request that cannot connect marks the service
 * down. Nodes then prefer other agents, so the service is probed every few seconds until it
 * recovers:
 *
 *     unknown ──▶ up ◀───── a check connects ───── down ──▶ checks
 *        └────────┴── a request cannot connect ─────▲
 *
 * A healthy service is never probed repeatedly, because some services log empty connections or ban
 * the client.
 */
export class ServiceHealth {
  private readonly options: ServiceHealthOptions
  private readonly dialer: ServiceDialer
  private state: 'unknown' | 'up' | 'down' = 'unknown'
  private timer: NodeJS.Timeout | undefined
  private isChecking = false
  /** Why the last check failed. Undefined while the service is up. */
  checkError: Error | undefined
  private cancelCheck = (): void => {}

  constructor(options: ServiceHealthOptions) {
    this.options = options
    this.dialer = options.dialer ?? new SocketDialer()
  }

  /** Whether the service is reachable. Undefined until the first request. */
  get isUp(): boolean | undefined {
    if (this.options.check !== undefined) return this.options.check.isUp
    return this.state === 'unknown' ? undefined : this.state === 'up'
  }

  /** Records that a request reached the service. */
  markUp(): void {
    if (this.state !== 'up') this.setState('up')
  }

  /** Records that a request could not connect to the service. */
  markDown(): void {
    if (this.state === 'down' || this.options.check !== undefined) return
    this.setState('down')
    this.timer = setInterval(() => this.check(), CHECK_INTERVAL_MS).unref()
  }

  /** Checks the service now, unless it is known to be up. */
  probe(): void {
    if (this.state !== 'up' && !this.isChecking && this.options.check === undefined) this.check()
  }

  stop(): void {
    clearInterval(this.timer)
    this.cancelCheck()
  }

  private setState(state: 'up' | 'down'): void {
    this.stop()
    this.state = state
    this.checkError = undefined
  }

  private onCheckFailed(error: Error): void {
    this.cancelCheck()
    this.markDown()
    this.checkError = error
  }

  private check(): void {
    this.cancelCheck()
    this.isChecking = true
    let socket: Socket | undefined
    const cancelDial = this.dialer.dial(this.options.address, {}, (result) => {
      if (result instanceof Socket) socket = this.finishCheck(result)
      else this.onCheckFailed(result)
    })
    const timeout = setTimeout(() => this.onCheckFailed(DIAL_TIMED_OUT), CHECK_TIMEOUT_MS).unref()
    this.cancelCheck = () => {
      this.isChecking = false
      clearTimeout(timeout)
      cancelDial()
      socket?.destroy()
    }
  }

  /**
   * Completes a check after the TCP connect. A TLS service must also present a trusted certificate.
   */
  private finishCheck(tcpSocket: Socket): Socket {
    const { tls, address } = this.options
    const socket =
      tls === undefined
        ? tcpSocket
        : connectTls({ ...tls().connectOptions(address.host), socket: tcpSocket })
    socket.on('error', (error: Error) => this.onCheckFailed(error))
    if (tls === undefined) setImmediate(() => this.markUp())
    else socket.once('secureConnect', () => this.markUp())
    return socket
  }
}
