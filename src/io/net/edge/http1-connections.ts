import type { Socket } from 'node:net'
import type { Tickable } from '../loop/coarse-timer.ts'
import { Http1Connection, type Http1PortContext } from './http1-connection.ts'

/**
 * The grace period during which an idle connection may still send a request while the port is
 * draining.
 */
const DRAIN_GRACE_MS = 500

/** The open HTTP/1.1 connections of a port. */
export class Http1Connections implements Tickable {
  private readonly port: Http1PortContext
  private readonly connections = new Map<Socket, Http1Connection>()

  constructor(port: Http1PortContext) {
    this.port = port
  }

  /** Starts serving requests on a socket, which may already have buffered data. */
  accept(socket: Socket): void {
    this.add(new Http1Connection(socket, this.port))
  }

  /**
   * Tracks a connection. If it was transferred from another port, keep-alive must already be
   * disabled on it.
   */
  add(connection: Http1Connection): void {
    const { socket } = connection
    this.connections.set(socket, connection)
    socket.once('close', () => this.connections.delete(socket))
  }

  /** Stops tracking a connection, and makes its in-flight request the last one. */
  remove(socket: Socket): Http1Connection {
    const connection = this.connections.get(socket) as Http1Connection
    this.connections.delete(socket)
    connection.disableKeepAlive()
    return connection
  }

  /**
   * Permanently detaches a socket with an in-flight request. Returns the bytes after the request.
   */
  handOver(socket: Socket): Buffer {
    return this.remove(socket).handOver()
  }

  /** The number of in-flight requests and upgraded connections. */
  get requestCount(): number {
    let count = 0
    for (const { isBusy } of this.connections.values()) if (isBusy) count += 1
    return count
  }

  /** Yields the sockets whose clients are waiting for a response. */
  *respondingSockets(): Generator<Socket> {
    for (const { isResponding, socket } of this.connections.values()) if (isResponding) yield socket
  }

  isBusy(socket: Socket): boolean {
    return this.connections.get(socket)?.isBusy === true
  }

  /**
   * Closes each connection after its last response. `closeUnused` is called after a grace period,
   * to close connections that have not sent any data.
   */
  drain(closeUnused: () => void): void {
    setTimeout(closeUnused, DRAIN_GRACE_MS).unref()
    this.closeWhenIdle()
  }

  /** Waits before closing idle connections, so that a request already on the wire is not lost. */
  private closeWhenIdle(): void {
    const idleConnections = [...this.connections.values()].filter(({ isBusy }) => !isBusy)
    setTimeout(() => {
      // Linger only briefly: many clients do not notice that a pooled connection was closed.
      for (const connection of idleConnections)
        if (!connection.isBusy) connection.close(DRAIN_GRACE_MS)
      if (this.connections.size > 0) this.closeWhenIdle()
    }, DRAIN_GRACE_MS).unref()
  }

  destroy(): void {
    for (const socket of this.connections.keys()) socket.destroy()
  }

  tick(nowMs: number): void {
    for (const connection of this.connections.values()) connection.tick(nowMs)
  }
}
