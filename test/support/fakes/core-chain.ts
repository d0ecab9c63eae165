import { DEFAULT_CONNECTION_CONFIG } from '#core/http2/config.ts'
import { ClientConnection } from '#core/http2/client-connection.ts'
import { ErrorCode } from '#core/http2/frame/frame.ts'
import { ServerConnection } from '#core/http2/server-connection.ts'
import { FrameBatch } from '#io/mux/frame-batch.ts'
import { SlabPool } from '#io/mux/slab-pool.ts'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { Session } from '#core/yamux/session.ts'
import { header } from './yamux-world.ts'

/*
 * The real protocol cores on a request's path, in virtual time:
 *
 *     proxy ══HTTP/2══ node ══yamux══ agent ══HTTP/2══ service
 *
 * All clients share all three connections. Between the cores, bytes are only passed on, and their
 * credit returns when the next core has taken them.
 */

const TURN_MS = 2
const HTTP2 = { ...DEFAULT_CONNECTION_CONFIG, streamsMax: 1_000, bufferedBytesMax: Infinity }
const POST = { method: 'POST', scheme: 'http', path: '/', headers: [] }
const OK = { status: 200, headers: [] }

/** What the node's tunnel may hold. */
export const HELD_BYTES_MAX = 8 * 1024 * 1024

/** One direction of a connection. Messages arrive a fixed number of steps after they are sent. */
class Wire {
  private readonly turns = []
  sent = []
  isDown = false

  constructor(
    private readonly delayTurns,
    private readonly receive,
  ) {}

  turn() {
    this.turns.push(this.sent)
    this.sent = []
    while (!this.isDown && this.turns.length > this.delayTurns) {
      for (const message of this.turns.shift()) this.receive(message)
    }
  }
}

/** How the ends of a tunnel write their frames. */
export const FRAMINGS = {
  /** This build. */
  batched(wire) {
    const send = (pieces) => wire.sent.push(Buffer.concat(pieces))
    return new FrameBatch({ mutatesBuffers: true, bufferedBytes: 0, send }, new SlabPool())
  },
  /** The Go Piko: each header and each payload is a message. */
  go: (wire) => ({
    appendControlFrame: (lead, id, value) => wire.sent.push(header(lead, id, value)),
    data: (lead, id, payload) => wire.sent.push(header(lead, id, payload.length), payload),
    flush() {},
  }),
}

/** The two kinds of streams behind one interface. */
const ofHttp2 = (stream) => ({
  stream,
  reset: () => stream.reset(ErrorCode.cancel),
  attach: (on) => stream.attach({ ...on, closed: (cause) => cause && on.reset(cause.detail) }),
})
const ofYamux = (stream) => ({
  stream,
  reset: () => stream.reset(),
  attach: (on) => stream.attach({ ...on, reset: (error) => on.reset(error.message) }),
})

function splice(a, b) {
  const owed = new Map([a, b].map((end) => [end, 0]))
  const repay = (end) => {
    const byteCount = owed.get(end)
    owed.set(end, 0)
    if (byteCount > 0) end.stream.consumed(byteCount)
  }
  for (const [from, to] of [
    [a, b],
    [b, a],
  ]) {
    from.attach({
      data(bytes) {
        owed.set(from, owed.get(from) + bytes.length)
        if (to.stream.write(bytes)) repay(from)
      },
      end: () => to.stream.end(),
      drain: () => repay(to),
      reset: () => to.reset(),
    })
  }
}

export class CoreChain {
  /** The sessions and connections that have ended, and why. */
  readonly ends = []
  /** The two directions of the tunnel. */
  readonly tunnelWires
  nowMs = 0
  private readonly wires = []
  private readonly writers = []
  private readonly cores = []
  private readonly proxy

  /** `serve` gets the service's end of each request. */
  constructor({ framing, delayTurns }, serve) {
    const tunnel = { ...DEFAULT_SESSION_CONFIG, initialInFlightBytes: Infinity }
    const toService = this.http2((stream) => serve(ofHttp2(stream)), false)
    const toAgent = this.yamux(FRAMINGS[framing], delayTurns, [
      [{ ...tunnel, role: 'server', acceptStreams: false, bufferedBytesMax: HELD_BYTES_MAX }],
      [
        { ...tunnel, role: 'client', acceptStreams: true, peerOpensStreamsForClients: true },
        (stream) => splice(ofYamux(stream), ofHttp2(toService.open(POST, true, undefined))),
      ],
    ])
    this.proxy = this.http2((stream, { authority }) => {
      const onward = toAgent.open(undefined, this.nowMs)
      onward.client = authority
      splice(ofHttp2(stream), ofYamux(onward))
      onward.flushOpen()
    }, true)
    for (let turn = 0; turn < 3; turn++) this.turn()
    this.tunnelWires = this.wires.slice(2, 4)
  }

  /** The client's end of a new request. */
  open(client) {
    return ofHttp2(this.proxy.open({ ...POST, authority: client }, true, undefined))
  }

  turn() {
    this.nowMs += TURN_MS
    for (const writer of this.writers) writer.flush()
    for (const wire of this.wires) wire.turn()
    if (this.nowMs % 1_000 === 0) for (const core of this.cores) core.tick(this.nowMs)
  }

  /** Only the node enforces limits, because the service is not part of Piko. */
  private http2(request, isNode) {
    const up = new Wire(0, (bytes) => server.receive(bytes, this.nowMs))
    const down = new Wire(0, (bytes) => client.receive(bytes, this.nowMs))
    const hostOf = (wire) => ({
      write: (bytes) => wire.sent.push(bytes),
      onClosed: (cause) => this.ends.push(`http/2: ${cause?.detail}`),
      request(stream, head) {
        stream.respond(OK, false)
        request(stream, head)
      },
    })
    const server = new ServerConnection({ ...HTTP2, isShared: true }, hostOf(down), 0)
    const client = new ClientConnection({ ...HTTP2, isShared: isNode }, hostOf(up), 0)
    this.wires.push(up, down)
    this.cores.push(server, client)
    return client
  }

  private yamux(framing, delayTurns, sides) {
    const sessions = sides.map(([config, onStreamAccepted], i) => {
      const wire = new Wire(delayTurns, (bytes) => sessions[1 - i].receive(bytes, this.nowMs))
      const writer = framing(wire)
      this.wires.push(wire)
      this.writers.push(writer)
      const host = {
        appendControlFrame: (...frame) => writer.appendControlFrame(...frame),
        data: (...frame) => writer.data(...frame),
        onStreamAccepted,
        peerGoAway() {},
        closed: (error) => this.ends.push(`${config.role}: ${error.message}`),
      }
      return new Session(config, host, 0)
    })
    this.cores.push(...sessions)
    return sessions[0]
  }
}
