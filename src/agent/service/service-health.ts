import { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import {
  CHECK_INTERVAL_MS,
  CHECK_TIMEOUT_MS,
  type HealthCheck,
} from '../../net/pool/health-check.ts'
import { SocketDialer } from '../../net/socket/socket-dialer.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import type { HostPort } from '../../std/host-port.ts'

export interface ServiceHealthOptions {
  readonly address: HostPort
  /** For a service that speaks TLS. */
  readonly tls: (() => ClientTls) | undefined
  /** Decides in place of requests and dials. */
  readonly check?: Pick<HealthCheck, 'isUp'> | undefined
}

/**
 * Whether the service of a listener can be reached. Requests find out that it cannot; from then on
 * it is dialled every few seconds, because nodes prefer other agents meanwhile:
 *
 *     unknown ──▶ up ◀───── a check connects ───── down ──▶ checks
 *        └────────┴── a request cannot connect ─────▲
 *
 * A service that is up is not dialled: some log connections without a request, or ban their client.
 */
export class ServiceHealth {
  private readonly options: ServiceHealthOptions
  private readonly dialer = new SocketDialer()
  private state: 'unknown' | 'up' | 'down' = 'unknown'
  private timer: NodeJS.Timeout | undefined
  private cancelCheck = (): void => {}

  constructor(options: ServiceHealthOptions) {
    this.options = options
  }

  /** Undefined until the first request. */
  get isUp(): boolean | undefined {
    if (this.options.check !== undefined) return this.options.check.isUp
    return this.state === 'unknown' ? undefined : this.state === 'up'
  }

  /** A request has reached the service. */
  reached(): void {
    if (this.state !== 'up') this.settle('up')
  }

  /** A request could not connect to the service. */
  unreachable(): void {
    if (this.state === 'down' || this.options.check !== undefined) return
    this.settle('down')
    this.timer = setInterval(() => this.check(), CHECK_INTERVAL_MS).unref()
  }

  stop(): void {
    clearInterval(this.timer)
    this.cancelCheck()
  }

  private settle(state: 'up' | 'down'): void {
    this.stop()
    this.state = state
  }

  private check(): void {
    this.cancelCheck()
    let socket: Socket | undefined
    const cancelDial = this.dialer.dial(this.options.address, {}, (outcome) => {
      if (outcome instanceof Socket) socket = this.finishCheck(outcome)
    })
    const timeout = setTimeout(() => this.cancelCheck(), CHECK_TIMEOUT_MS).unref()
    this.cancelCheck = () => {
      clearTimeout(timeout)
      cancelDial()
      socket?.destroy()
    }
  }

  /** The service accepted the connection; one with TLS also needs a certificate that is trusted. */
  private finishCheck(connected: Socket): Socket {
    const { tls, address } = this.options
    const socket =
      tls === undefined
        ? connected
        : connectTls({ ...tls().connectOptions(address.host), socket: connected })
    socket.on('error', () => socket.destroy())
    if (tls === undefined) setImmediate(() => this.reached())
    else socket.once('secureConnect', () => this.reached())
    return socket
  }
}
