import type { CloseCause } from '#core/http2/close-cause.ts'
import { ClientConnection } from '#core/http2/client-connection.ts'
import { type ConnectionConfig, DEFAULT_CONNECTION_CONFIG } from '#core/http2/config.ts'
import { HeaderDecoder } from '#core/http2/hpack/header-decoder.ts'
import { ServerConnection, type ServerConnectionOwner } from '#core/http2/server-connection.ts'
import type { Stream, StreamHandler } from '#core/http2/stream/stream.ts'
import { FrameType, frames, type Http2Field, PREFACE, readFrame } from './http2-frames.ts'
import type { ReceivedFrame } from './http2-frames.ts'

/** Any frame, valid or not. */
export function rawFrame(type: number, flags: number, id: number, payload: ArrayLike<number> = []) {
  const bytes = Buffer.alloc(9 + payload.length)
  bytes.writeUInt32BE(payload.length * 256 + type)
  bytes[4] = flags
  bytes.writeUInt32BE(id, 5)
  bytes.set(payload, 9)
  return bytes
}

export function requestFields(method = 'GET', ...fields: Http2Field[]): Http2Field[] {
  return [[':method', method], [':scheme', 'http'], [':path', '/'], ...fields]
}

const NO_LIMITS = { listBytesMax: Infinity, fieldsMax: Infinity }
const causeText = (cause: CloseCause | undefined) =>
  cause === undefined
    ? 'in order'
    : `${cause.kind} ${cause.code}${cause.isUnprocessed ? ' unprocessed' : ''}`

/** An HTTP/2 connection under test. It records the connection's events and scripts its peer. */
abstract class Script {
  abstract readonly connection: ServerConnection | ClientConnection
  readonly streams = new Map<number, Stream>()
  /** The pieces of all bodies, as the handlers got them. */
  readonly pieces: Uint8Array[] = []
  cause: CloseCause | undefined
  nowMs = 0
  protected written: Uint8Array[] = []
  private readonly events: string[] = []
  private readonly decoder = new HeaderDecoder(4_096)

  protected readonly host: ServerConnectionOwner = {
    write: (bytes) => void this.written.push(bytes),
    clockMs: () => this.nowMs,
    request: (stream, { method, headers }, hasBody) => {
      this.streams.set(stream.id, stream)
      this.events.push([stream.id, method, ...headers, ...(hasBody ? ['…'] : [])].join(' '))
      stream.attach(this.handler(() => stream.id))
    },
    onHeadTooLarge: (stream) => stream.respond({ status: 431, headers: [] }, true),
    onMalformed: (stream, { rule }) => {
      this.events.push(`malformed: ${rule}`)
      stream.respond({ status: 400, headers: [] }, true)
    },
    peerGoAway: (code) => void this.events.push(`going away ${code}`),
    onClosed: (cause) => {
      this.cause = cause
      this.events.push(`closed ${causeText(cause)}`)
    },
  }

  send(...sent: readonly Uint8Array[]): this {
    this.connection.receive(Buffer.concat(sent), this.nowMs)
    return this
  }

  stream(id: number): Stream {
    return this.streams.get(id) as Stream
  }

  /** The events of the owner since the last call. */
  heard(): string[] {
    return this.events.splice(0)
  }

  /** The frames that the core wrote since the last call. */
  sent(): string[] {
    const texts: string[] = []
    const bytes = Buffer.concat(this.written.splice(0))
    for (let read = readFrame(bytes); read !== undefined; read = readFrame(read.rest)) {
      texts.push(this.describe(read.frame))
    }
    return texts
  }

  /** Forgets the events and frames so far. */
  clear(): this {
    this.heard()
    this.sent()
    return this
  }

  protected handler(id: () => number): StreamHandler {
    const note = (...words: unknown[]) => void this.events.push([id(), ...words].join(' '))
    return {
      head: ({ status, headers }) => note(status, ...headers),
      data: (bytes) => {
        this.pieces.push(bytes)
        note('data', bytes.length > 20 ? bytes.length : Buffer.from(bytes).toString('latin1'))
      },
      end: (trailers) => note('end', ...trailers),
      drain: () => note('drain'),
      closed: (cause) => note('closed', causeText(cause)),
    }
  }

  private describe({ type, flags, id, payload }: ReceivedFrame): string {
    const end = (flags & 1) === 0 ? '' : ' END'
    switch (type) {
      case FrameType.data:
        return `DATA ${id} ${payload.length}${end}`
      case FrameType.headers: {
        const decoded = this.decoder.decode(payload, NO_LIMITS)
        return `HEADERS ${id} ${decoded.kind === 'fields' ? decoded.fields.join(' ') : '?'}${end}`
      }
      case FrameType.reset:
        return `RST ${id} ${payload.readUInt32BE()}`
      case FrameType.settings:
        return end === '' ? 'SETTINGS' : 'SETTINGS ACK'
      case FrameType.ping:
        return `PING${end === '' ? '' : ' ACK'} ${payload.toString('hex')}`
      case FrameType.goAway:
        return `GOAWAY ${payload.readUInt32BE()} ${payload.readUInt32BE(4)}`
      case FrameType.windowUpdate:
        return `WINDOW ${id} ${payload.readUInt32BE()}`
      default:
        return `type ${type}`
    }
  }
}

export class ScriptedServer extends Script {
  readonly connection: ServerConnection

  /** The client has sent its preface and SETTINGS, unless `isGreeted` is false. */
  constructor(config: Partial<ConnectionConfig> = {}, isGreeted = true) {
    super()
    this.connection = new ServerConnection(
      { ...DEFAULT_CONNECTION_CONFIG, ...config },
      this.host,
      0,
    )
    if (isGreeted) this.send(PREFACE, frames.settings()).clear()
  }
}

export class ScriptedClient extends Script {
  readonly connection: ClientConnection

  /** The server has sent its SETTINGS. */
  constructor(config: Partial<ConnectionConfig> = {}) {
    super()
    this.connection = new ClientConnection(
      { ...DEFAULT_CONNECTION_CONFIG, ...config },
      this.host,
      0,
    )
    this.written.shift()
    this.send(frames.settings()).clear()
  }

  /** Sends a request. Only a POST has a body. */
  open(method = 'GET'): this {
    const head = { method, scheme: 'http', path: '/', headers: [] }
    const id = 2 * this.streams.size + 1
    const stream = this.connection.open(
      head,
      method === 'POST',
      this.handler(() => id),
    )
    if (stream !== undefined) this.streams.set(id, stream)
    return this
  }
}
