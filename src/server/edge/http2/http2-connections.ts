import type { Socket } from 'node:net'
import type { Ticking } from '../../../net/loop/coarse-timer.ts'
import { Http2Connection } from './http2-connection.ts'
import type { Http2ConnectionOptions } from './http2-connection.ts'
import type { Http2Limits } from './http2-limits.ts'

/** How long clients of a leaving node may still send requests that are on their way. */
const NOTICE_MS = 500

/** The open HTTP/2 connections of the proxy port. */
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

  /** Reads HTTP/2 from a socket, whose first bytes may have arrived. */
  accept(socket: Socket): void {
    socket.on('error', () => socket.destroy())
    // A client without its side could not even take responses: it could give no credit for them.
    socket.once('end', () => socket.destroy())
    const connection = new Http2Connection(socket, this.limits, this.options)
    this.connections.add(connection)
    socket.once('close', () => this.connections.delete(connection))
    if (this.isLeaving) connection.leave()
  }

  /** Asks all clients to open other connections, and serves these meanwhile. */
  leave(): void {
    if (this.isLeaving) return
    this.isLeaving = true
    for (const connection of this.connections) connection.leave()
  }

  /** Connections that come from now on stay open. */
  stay(): void {
    this.isLeaving = false
  }

  /** Closes each connection when its requests in flight have their responses. */
  drain(): void {
    this.leave()
    const close = (): void => {
      for (const connection of this.connections) connection.close()
    }
    setTimeout(close, NOTICE_MS).unref()
  }

  destroy(): void {
    for (const connection of this.connections) connection.destroy()
  }

  tick(nowMs: number): void {
    for (const connection of this.connections) connection.tick(nowMs)
  }
}
