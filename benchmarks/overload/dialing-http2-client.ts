import type { Dial } from './dialer.ts'
import { Connection, encodeRequest, type Http2Request } from './http2-client.ts'
import type { LoadClient, OnOutcome } from './load.ts'

/** Leaves file descriptors for the probes, which run in the same process. */
const DIALS_MAX = 10_000

interface PendingRequest {
  readonly onOutcome: OnOutcome
  reset?: () => void
}

/**
 * An HTTP/2 client that dials as Go's `net/http` does. Each request that finds all streams in use
 * dials a connection, and the dial continues if the request gives up. When any dial completes, all
 * waiting requests try again, and the new connection is closed if another has a free stream.
 */
export class DialingHttp2Client implements LoadClient {
  private readonly dial: Dial
  private readonly headerBlock: Buffer
  private readonly connections: Connection[] = []
  private readonly dialing = new Set<Connection>()
  private readonly waiting = new Set<PendingRequest>()

  constructor(dial: Dial, request: Http2Request) {
    this.dial = dial
    this.headerBlock = encodeRequest(request)
  }

  send(onOutcome: OnOutcome): () => void {
    const request: PendingRequest = { onOutcome }
    this.start(request)
    return () => {
      this.waiting.delete(request)
      request.reset?.()
    }
  }

  close(): void {
    for (const { tcpSocket } of [...this.connections, ...this.dialing]) tcpSocket.destroy()
  }

  private start(request: PendingRequest): void {
    const free = this.findFreeConnection()
    if (free !== undefined) {
      request.reset = free.send(this.headerBlock, request.onOutcome)
      return
    }
    this.waiting.add(request)
    if (this.dialing.size >= DIALS_MAX) return
    const connection: Connection = new Connection(this.dial, () => this.onConnected(connection))
    this.dialing.add(connection)
    connection.tcpSocket.once('close', () => this.dialing.delete(connection))
  }

  private onConnected(connection: Connection): void {
    this.dialing.delete(connection)
    if (this.findFreeConnection() === undefined) this.connections.push(connection)
    else connection.tcpSocket.destroy()
    const requests = [...this.waiting]
    this.waiting.clear()
    for (const request of requests) this.start(request)
  }

  private findFreeConnection(): Connection | undefined {
    return this.connections.find(
      ({ hasFreeStream, tcpSocket }) => hasFreeStream && !tcpSocket.destroyed,
    )
  }
}
