import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { HeaderDecoder } from '#core/http2/hpack/header-decoder.ts'
import type { HostPort } from '#std/host-port.ts'
import { frames, FrameFlag, FrameType, PREFACE, readFrame } from './http2-frames.ts'
import type { ReceivedFrame } from './http2-frames.ts'

const WINDOW_BYTES = 2 ** 30
const NO_LIMITS = { listBytesMax: Infinity, fieldsMax: Infinity }

/**
 * A client's HTTP/2 connection whose frames the test writes, valid or not. It keeps the frames that
 * it receives.
 */
export class Http2Wire {
  readonly socket: Socket
  readonly received: ReceivedFrame[] = []
  private bytes: Buffer = Buffer.alloc(0)
  /** Callbacks that are waiting for a frame. */
  private readonly waiting: (() => void)[] = []
  private readonly decoder = new HeaderDecoder(4_096)
  /** The fragments of an incomplete header block. */
  private readonly block: Buffer[] = []
  /** The status of each stream's first head. */
  private readonly statuses = new Map<number, string>()
  private isOver = false
  private pingCount = 0

  constructor(socket: Socket) {
    this.socket = socket
    socket.on('error', () => {})
    socket.on('timeout', () => socket.destroy())
    socket.on('data', (chunk: Buffer) => this.read(chunk))
    socket.on('close', () => {
      this.isOver = true
      this.wake()
    })
    // The client accepts any number of bytes.
    const windows = [frames.settings([[4, WINDOW_BYTES]]), frames.windowUpdate(0, WINDOW_BYTES)]
    this.send(PREFACE, ...windows)
  }

  send(...sent: readonly Uint8Array[]): void {
    this.socket.write(Buffer.concat(sent))
  }

  /** Resolves with the first frame of this kind, or with undefined when the connection ends. */
  async first(isIt: (frame: ReceivedFrame) => boolean): Promise<ReceivedFrame | undefined> {
    for (;;) {
      const found = this.received.find(isIt)
      if (found !== undefined || this.isOver) return found
      await new Promise<void>((resolve) => this.waiting.push(resolve))
    }
  }

  /** Resolves once the node has read and processed everything that was sent. */
  async settled(): Promise<void> {
    this.pingCount += 1
    const { pingCount } = this
    this.send(frames.ping())
    const isPong = ({ type, flags }: ReceivedFrame): boolean =>
      type === FrameType.ping && flags === FrameFlag.ack
    await this.first(() => this.received.filter(isPong).length >= pingCount)
  }

  /**
   * Waits for the end of a stream. The outcome is the status of the response, or the code of the
   * RST_STREAM or GOAWAY in its place.
   */
  async responseTo(streamId: number): Promise<{ outcome: string; body: string }> {
    const last = await this.first(
      ({ type, flags, id }) =>
        (id === streamId && (type === FrameType.reset || isEnd(type, flags))) ||
        type === FrameType.goAway,
    )
    // A header block may continue after the frame that ends its stream.
    await this.first(() => this.block.length === 0)
    const ofStream = this.received.filter(({ id }) => id === streamId)
    const bodies = ofStream.filter(({ type }) => type === FrameType.data)
    const body = Buffer.concat(bodies.map(({ payload }) => payload)).toString('latin1')
    if (last === undefined) return { outcome: 'closed', body }
    if (last.type === FrameType.reset) {
      return { outcome: `reset ${last.payload.readUInt32BE()}`, body }
    }
    if (last.type === FrameType.goAway) {
      return { outcome: `goaway ${last.payload.readUInt32BE(4)}`, body }
    }
    return { outcome: this.statuses.get(streamId) ?? 'no head', body }
  }

  private wake(): void {
    for (const resume of this.waiting.splice(0)) resume()
  }

  private read(chunk: Buffer): void {
    this.bytes = Buffer.concat([this.bytes, chunk])
    for (let next = readFrame(this.bytes); next !== undefined; next = readFrame(this.bytes)) {
      this.bytes = next.rest
      this.received.push(next.frame)
      this.readHead(next.frame)
    }
    this.wake()
  }

  private readHead({ type, flags, id, payload }: ReceivedFrame): void {
    if (type !== FrameType.headers && type !== FrameType.continuation) return
    this.block.push(payload)
    if ((flags & FrameFlag.endHeaders) === 0) return
    const decoded = this.decoder.decode(Buffer.concat(this.block.splice(0)), NO_LIMITS)
    const status = decoded.kind === 'fields' ? decoded.fields[1] : decoded.kind
    if (!this.statuses.has(id)) this.statuses.set(id, String(status))
  }
}

/** Connects with prior knowledge. The connection ends after `firstByteTimeoutMs` without a byte. */
export async function dialHttp2({ port }: HostPort, silenceMs = 0): Promise<Http2Wire> {
  const wire = new Http2Wire(connect({ host: '127.0.0.1', port, noDelay: true }))
  await once(wire.socket, 'connect')
  wire.socket.setTimeout(silenceMs)
  return wire
}

function isEnd(type: number, flags: number): boolean {
  const mayEnd = type === FrameType.data || type === FrameType.headers
  return mayEnd && (flags & FrameFlag.endStream) !== 0
}
