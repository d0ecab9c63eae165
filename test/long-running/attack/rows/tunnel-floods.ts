import { FrameType, Flag, HEADER_BYTES, writeHeader } from '#core/yamux/frame.ts'
import { encodeRaw, OP } from '../../../conformance/raw-frame.ts'
import type { Row } from '../rows.ts'
import { hasStatus, startRawClients } from '../raw-clients.ts'

const TUNNELS = 8
/** About the size of one read of a node. */
const CHUNK_BYTES = 64 * 1024
const MASK = [1, 2, 3, 4] as const

/** The head that opens a WebSocket. Each of `fields` ends with a line break. */
export function handshake(path: string, fields = ''): string {
  return (
    `GET ${path} HTTP/1.1\r\nHost: a.b\r\nConnection: Upgrade\r\n${fields}` +
    'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
    'Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n'
  )
}

/** Makes rows of WebSockets that send `first` once, and then the same bytes endlessly. */
function floodsOf(port: 'upstream' | 'proxy', path: string) {
  return (name: string, chunk: Uint8Array, first: Uint8Array = Buffer.of()): Row => ({
    name,
    minCounts: { answers: TUNNELS, chunks: TUNNELS },
    begin: async (attacker) =>
      startRawClients(attacker, {
        port: attacker.config.ports[port],
        count: TUNNELS,
        addresses: TUNNELS,
        opening: Buffer.concat([Buffer.from(handshake(path)), first]),
        isAnswer: hasStatus('101'),
        waitsForAnswer: true,
        chunk,
      }),
  })
}

const tunnel = floodsOf('upstream', '/piko/v1/upstream/attackers')

/** TCP connections to the quiet client's endpoint, which have no yamux session. */
const tcpRoute = floodsOf('proxy', '/_piko/v1/tcp/go')

function pong(payloadBytes: number): Uint8Array {
  return encodeRaw({ opcode: OP.pong, payload: new Uint8Array(payloadBytes), mask: MASK })
}

const emptyContinuation = encodeRaw({
  opcode: OP.continuation,
  payload: new Uint8Array(),
  fin: false,
  mask: MASK,
})

function message(payload: Uint8Array): Uint8Array {
  return encodeRaw({ opcode: OP.binary, payload, mask: MASK })
}

/** As many copies of a WebSocket frame as fit into a chunk. */
function repeated(one: Uint8Array): Uint8Array {
  return Buffer.concat(Array.from({ length: Math.floor(CHUNK_BYTES / one.length) }, () => one))
}

function frame(lead: number, streamId: number, length: number): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES)
  writeHeader(bytes, 0, lead, streamId, length)
  return bytes
}

/** A message of frames with different stream ids. */
function frames(lead: number, value: number): Uint8Array {
  const count = Math.floor(CHUNK_BYTES / HEADER_BYTES)
  return message(
    Buffer.concat(Array.from({ length: count }, (_, i) => frame(lead, 2 * i + 1, value))),
  )
}

const DATA = frame(FrameType.data, 9, CHUNK_BYTES)

const ZERO = message(Uint8Array.of(0))
const ZEROS = Buffer.alloc(CHUNK_BYTES * ZERO.length, ZERO)

const PING = encodeRaw({ opcode: OP.ping, payload: new Uint8Array(), mask: MASK })

/** The first frame of a message that never ends. */
const BEGINNING = encodeRaw({
  opcode: OP.binary,
  payload: Uint8Array.of(0),
  fin: false,
  mask: MASK,
})

/** Floods of WebSocket and yamux frames. Their data is for a stream that does not exist. */
export const TUNNEL_FLOODS: readonly Row[] = [
  tunnel(
    'tunnel-1-byte-messages',
    Buffer.concat([...[...DATA].map((byte) => message(Uint8Array.of(byte))), ZEROS]),
  ),
  tunnel(
    'tunnel-1-byte-frames',
    message(repeated(Buffer.concat([frame(FrameType.data, 9, 1), Uint8Array.of(0)]))),
  ),
  tunnel('tunnel-empty-messages', repeated(message(new Uint8Array()))),
  tunnel('tunnel-empty-continuations', repeated(emptyContinuation), BEGINNING),
  tunnel('tunnel-websocket-pings', repeated(PING)),
  tunnel('tunnel-websocket-pongs', repeated(pong(125))),
  tunnel('tunnel-syn', frames((FrameType.windowUpdate << 16) | Flag.syn, 0)),
  tunnel('tunnel-ping', message(repeated(frame((FrameType.ping << 16) | Flag.syn, 0, 7)))),
  tunnel('tunnel-window-update', frames(FrameType.windowUpdate << 16, 1)),
  tcpRoute('tcp-route-pings', repeated(PING)),
  tcpRoute('tcp-route-pongs', repeated(pong(0))),
  tcpRoute('tcp-route-empty-frames', repeated(emptyContinuation), BEGINNING),
]
