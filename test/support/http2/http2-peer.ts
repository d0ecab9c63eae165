import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import { frames, FrameType, PREFACE, readFrame } from './http2-frames.ts'
import type { ReceivedFrame } from './http2-frames.ts'

export interface Http2Request {
  /** The stream ID. */
  readonly id: number
  /** 0 for the first connection. */
  readonly connection: number
  readonly socket: Socket
}

/**
 * An HTTP/2 service that sends the frames that the test writes, valid or not. Closed after the
 * test.
 */
export class Http2Peer {
  port = 0
  readonly requests: Http2Request[] = []
  /** The codes of the client's RST_STREAM frames. */
  readonly resets: number[] = []
  /** All frames of the client. */
  readonly frames: ReceivedFrame[] = []
  private connectionCount = 0
  private acknowledged: (() => void) | undefined
  private readonly respond: (request: Http2Request) => readonly Buffer[]

  private constructor(respond: (request: Http2Request) => readonly Buffer[]) {
    this.respond = respond
  }

  static async start(respond: (request: Http2Request) => readonly Buffer[]): Promise<Http2Peer> {
    const peer = new Http2Peer(respond)
    const sockets = new Set<Socket>()
    const server = createServer((socket) => {
      sockets.add(socket.on('error', () => {}))
      peer.accept(socket)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => {
      server.close()
      for (const socket of sockets) socket.destroy()
    })
    peer.port = (server.address() as AddressInfo).port
    return peer
  }

  /** Resolves when the client has read all that was sent on the last request's connection. */
  async ping(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.acknowledged = resolve
      this.requests.at(-1)?.socket.write(frames.ping())
    })
  }

  private accept(socket: Socket): void {
    const connection = this.connectionCount++
    socket.write(frames.settings())
    let received: Buffer = Buffer.alloc(0)
    let skipped = PREFACE.length
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk])
      for (;;) {
        const read = readFrame(received.subarray(skipped))
        if (read === undefined) return
        received = read.rest
        skipped = 0
        this.frames.push(read.frame)
        this.heard(read.frame, { connection, socket })
      }
    })
  }

  private heard(
    { type, id, payload }: ReceivedFrame,
    from: Pick<Http2Request, 'connection' | 'socket'>,
  ): void {
    if (type === FrameType.reset) this.resets.push(payload.readUInt32BE())
    if (type === FrameType.ping) this.acknowledged?.()
    if (type !== FrameType.headers) return
    const areTrailers = this.requests.some((sent) => sent.id === id && sent.socket === from.socket)
    if (areTrailers) return
    const request = { id, ...from }
    this.requests.push(request)
    from.socket.write(Buffer.concat(this.respond(request)))
  }
}
