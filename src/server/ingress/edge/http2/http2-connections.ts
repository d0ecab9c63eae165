import type { Socket } from 'node:net'
import type { Tickable } from '#io/net/loop/coarse-timer.ts'
import { Http2Connection } from './http2-connection.ts'
import type { Http2ConnectionOptions } from './http2-connection.ts'
import type { Http2Limits } from './http2-limits.ts'

/** How long a draining node still accepts requests that clients sent before they saw the GOAWAY. */
const GOAWAY_GRACE_MS = 500

/** The proxy port's open HTTP/2 connections. */
export class Http2Connections implements Tickable {
  private readonly connections = new Set<Http2Connection>()
  private readonly options: Http2ConnectionOptions
  private limits: Http2Limits
  private isDraining = false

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
    if (this.isDraining) connection.startDraining()
  }

  /**
   * Starts draining: sends GOAWAY to all clients, and keeps serving requests until they reconnect.
   */
  startDraining(): void {
    if (this.isDraining) return
    this.isDraining = true
    for (const connection of this.connections) connection.startDraining()
  }

  /** Cancels draining: new connections no longer receive a GOAWAY. */
  stopDraining(): void {
    this.isDraining = false
  }

  /** Closes each connection once its in-flight requests have completed. */
  drain(): void {
    this.startDraining()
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
