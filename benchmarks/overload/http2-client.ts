import type { Socket } from 'node:net'
import type { Dial } from './dialer.ts'
import type { LoadClient, OnOutcome } from './load.ts'

const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, windowUpdate: 8 } as const
const END_STREAM = 1
const ACK = 1
const END_HEADERS = 4
const FRAME_HEADER_BYTES = 9
const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
const CANCEL = Buffer.of(0, 0, 0, 8)
const ONE_GIB = Buffer.of(0x40, 0, 0, 0)

/** The HPACK static table's `:status: 200` (RFC 7541, appendix A). */
const STATUS_200 = 0x88

/** Every measured server allows this many streams on a connection. */
const STREAMS_MAX = 250

export interface Http2Request {
  readonly path: string
  readonly endpointId: string
}

export function encodeRequest({ path, endpointId }: Http2Request): Buffer {
  const encode = (text: string): number[] => [text.length, ...Buffer.from(text)]
  const fields = [
    [0x82, 0x87], // GET, https
    [4, ...encode(path)],
    [1, ...encode('localhost')],
    [0, ...encode('x-piko-endpoint'), ...encode(endpointId)],
  ]
  return Buffer.from(fields.flat())
}

/** An HTTP/2 client that costs far less than `node:http2`. To give up, it resets a stream. */
export class Http2Client implements LoadClient {
  private readonly dial: Dial
  private readonly headerBlock: Buffer
  private readonly connections: Connection[] = []
  private readonly connectionCount: number
  private requestCount = 0

  constructor(dial: Dial, request: Http2Request, connectionCount = 64) {
    this.connectionCount = connectionCount
    this.dial = dial
    this.headerBlock = encodeRequest(request)
  }

  send(onOutcome: OnOutcome): () => void {
    const index = this.requestCount++ % this.connectionCount
    let connection = this.connections[index]
    if (connection === undefined || connection.tcpSocket.destroyed)
      connection = this.connections[index] = new Connection(this.dial)
    return connection.send(this.headerBlock, onOutcome)
  }

  close(): void {
    for (const { tcpSocket } of this.connections) tcpSocket.destroy()
  }
}

export class Connection {
  readonly tcpSocket: Socket
  private socket: Socket | undefined
  private readonly streams = new Map<number, OnOutcome>()
  private readonly unsent = [Buffer.from(PREFACE)]
  private unread: Buffer = Buffer.alloc(0)
  private nextId = 1

  constructor(dial: Dial, onConnected?: () => void) {
    this.write(FRAME.settings, 0, 0)
    this.write(FRAME.windowUpdate, 0, 0, ONE_GIB)
    this.tcpSocket = dial('h2', (socket) => {
      this.socket = socket.on('data', (bytes: Buffer) => this.read(bytes))
      this.flush()
      onConnected?.()
    })
  }

  get hasFreeStream(): boolean {
    return this.streams.size < STREAMS_MAX
  }

  send(headerBlock: Buffer, onOutcome: OnOutcome): () => void {
    if (!this.hasFreeStream) return () => {}
    const id = this.nextId
    this.nextId += 2
    this.streams.set(id, onOutcome)
    this.write(FRAME.headers, END_STREAM | END_HEADERS, id, headerBlock)
    return () => {
      if (this.streams.delete(id)) this.write(FRAME.reset, 0, id, CANCEL)
    }
  }

  private read(chunk: Buffer): void {
    let bytes = this.unread.length === 0 ? chunk : Buffer.concat([this.unread, chunk])
    while (bytes.length >= FRAME_HEADER_BYTES) {
      const end = FRAME_HEADER_BYTES + bytes.readUIntBE(0, 3)
      if (bytes.length < end) break
      const [type, flags, id] = [bytes[3], bytes.readUInt8(4), bytes.readUInt32BE(5)]
      const isError = type === FRAME.headers && bytes[FRAME_HEADER_BYTES] !== STATUS_200
      if (type === FRAME.settings && flags !== ACK) this.write(FRAME.settings, ACK, 0)
      else if (isError || type === FRAME.reset) this.finish(id, false)
      else if (type === FRAME.data && (flags & END_STREAM) !== 0) this.finish(id, true)
      bytes = bytes.subarray(end)
    }
    this.unread = bytes
  }

  private finish(id: number, isSuccess: boolean): void {
    this.streams.get(id)?.(isSuccess)
    this.streams.delete(id)
  }

  private write(type: number, flags: number, id: number, payload: Buffer = Buffer.alloc(0)): void {
    const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length)
    frame.writeUInt32BE(payload.length * 256 + type)
    frame[4] = flags
    frame.writeUInt32BE(id, 5)
    payload.copy(frame, FRAME_HEADER_BYTES)
    if (this.unsent.push(frame) === 1) setImmediate(() => this.flush())
  }

  private flush(): void {
    this.socket?.write(Buffer.concat(this.unsent.splice(0)))
  }
}
