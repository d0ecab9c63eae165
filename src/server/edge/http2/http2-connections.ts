import type { Socket } from 'node:net'
import type { Ticking } from '../../../net/loop/coarse-timer.ts'
import { Http2Connection } from './http2-connection.ts'
import type { Http2ConnectionOptions } from './http2-connection.ts'
import type { Http2Limits } from './http2-limits.ts'

/** How long a draining node still accepts requests that clients sent before they saw the GOAWAY. */
const GOAWAY_GRACE_MS = 500

/** The proxy port's open HTTP/2 connections. */
export class Http2Connections implements Ticking {
  private readonly connections = new Set<Http2Connection>()
  private readonly options: Http2ConnectionOptions
  private limits: Http2Limits
  private isLeaving = false

  constructor(limits: Http2Limits, options: Http2ConnectionOptions) {
    this.limits = limits
    this.options = options
  }

  get requestCount(): number {
    let count = 0
    for (const { requestCount } of this.connections) count += requestCount
    return count
  }

  configure(limits: Http2Limits): void {
    this.limits = limits
    for (const connection of this.connections) connection.configure(limits)
  }

  /** Serves HTTP/2 on a socket, which may already have buffered data. */
  accept(socket: Socket): void {
    socket.on('error', () => socket.destroy())
    // A half-closed client cannot send window updates, so it could not receive responses either.
    socket.once('end', () => socket.destroy())
    const connection = new Http2Connection(socket, this.limits, this.options)
    this.connections.add(connection)
    socket.once('close', () => this.connections.delete(connection))
    if (this.isLeaving) connection.leave()
  }

  /**
   * Starts draining: sends GOAWAY to all clients, and keeps serving requests until they reconnect.
   */
  leave(): void {
    if (this.isLeaving) return
    this.isLeaving = true
    for (const connection of this.connections) connection.leave()
  }

  /** Cancels draining: new connections no longer receive a GOAWAY. */
  stay(): void {
    this.isLeaving = false
  }

  /** Closes each connection once its in-flight requests have completed. */
  drain(): void {
    this.leave()
    const close = (): void => {
      for (const connection of this.connections) connection.close()
    }
    setTimeout(close, GOAWAY_GRACE_MS).unref()
  }

  destroy(): void {
    for (const connection of this.connections) connection.destroy()
  }

  tick(nowMs: number): void {
    for (const connection of this.connections) connection.tick(nowMs)
  }
}
