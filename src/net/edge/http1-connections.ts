import type { Socket } from 'node:net'
import type { Ticking } from '../loop/coarse-timer.ts'
import { Http1Connection, type Http1Port } from './http1-connection.ts'

/** How long a connection of a leaving node may still send a request. */
const IDLE_MS = 500

/** The open HTTP/1.1 connections of a port. */
export class Http1Connections implements Ticking {
  private readonly port: Http1Port
  private readonly connections = new Map<Socket, Http1Connection>()

  constructor(port: Http1Port) {
    this.port = port
  }

  /** Reads requests from a socket, whose first bytes may have arrived. */
  accept(socket: Socket): void {
    this.add(new Http1Connection(socket, this.port))
  }

  /** Takes in a connection; one of another port must be at its last request. */
  add(connection: Http1Connection): void {
    const { socket } = connection
    this.connections.set(socket, connection)
    socket.once('close', () => this.connections.delete(socket))
  }

  /** Gives up a connection whose request is in flight, and is its last one. */
  remove(socket: Socket): Http1Connection {
    const connection = this.connections.get(socket) as Http1Connection
    this.connections.delete(socket)
    connection.last()
    return connection
  }

  /** Forgets a connection whose request is in flight. Returns the bytes after the request. */
  handOver(socket: Socket): Buffer {
    return this.remove(socket).handOver()
  }

  /** Requests and upgraded connections in flight. */
  get requestCount(): number {
    let count = 0
    for (const { isBusy } of this.connections.values()) if (isBusy) count += 1
    return count
  }

  /** The sockets of clients that wait for a response. */
  *responding(): Generator<Socket> {
    for (const { isResponding, socket } of this.connections.values()) if (isResponding) yield socket
  }

  isBusy(socket: Socket): boolean {
    return this.connections.get(socket)?.isBusy === true
  }

  /**
   * Closes each connection after its last response. `closeSilent` is called to close the
   * connections that have sent nothing yet.
   */
  drain(closeSilent: () => void): void {
    setTimeout(closeSilent, IDLE_MS).unref()
    this.closeWhenIdle()
  }

  /** A request may be on its way on an idle connection. Closing at once would lose it. */
  private closeWhenIdle(): void {
    const idle = [...this.connections.values()].filter(({ isBusy }) => !isBusy)
    setTimeout(() => {
      for (const connection of idle) if (!connection.isBusy) connection.close()
      if (this.connections.size > 0) this.closeWhenIdle()
    }, IDLE_MS).unref()
  }

  destroy(): void {
    for (const socket of this.connections.keys()) socket.destroy()
  }

  tick(nowMs: number): void {
    for (const connection of this.connections.values()) connection.tick(nowMs)
  }
}
