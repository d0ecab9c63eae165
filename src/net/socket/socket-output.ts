import type { Socket } from 'node:net'

/** Smaller pieces are joined, which is cheaper than several writes. */
const JOINED_BYTES_MAX = 4_096

/** So many bytes leave before the end of the turn: their credit keeps the upstreams sending. */
const BATCH_BYTES_MAX = 96 * 1024

/** With so many unsent bytes, bodies wait in their streams, which then take turns. */
const UNSENT_BYTES_MAX = 128 * 1024

export interface SocketOutputHandler {
  /** Whether the socket is full. Repeated with `true` when a full socket has taken bytes. */
  congested(isCongested: boolean): void
}

/** Gathers the frames of a connection, and writes them to its socket together. */
export class SocketOutput {
  private readonly socket: Socket
  private readonly handler: SocketOutputHandler
  private pieces: Uint8Array[] = []
  private pieceBytes = 0
  private isCongested = false
  /** The time at which bytes began to wait, or the socket last took a batch. */
  private movedMs = 0

  constructor(socket: Socket, handler: SocketOutputHandler) {
    this.socket = socket
    this.handler = handler
  }

  add(bytes: Uint8Array): void {
    this.pieces.push(bytes)
    this.pieceBytes += bytes.length
    if (this.pieceBytes >= BATCH_BYTES_MAX) this.flush()
  }

  flush(): void {
    const { pieces, socket } = this
    if (pieces.length === 0) return
    this.pieces = []
    this.pieceBytes = 0
    if (!socket.writable) return
    if (socket.writableLength === 0) this.movedMs = performance.now()
    const runs = withRunsJoined(pieces)
    const last = runs.pop() as Uint8Array
    socket.cork()
    for (const run of runs) socket.write(run)
    socket.write(last, this.written)
    socket.uncork()
    if (this.isCongested || socket.writableLength < UNSENT_BYTES_MAX) return
    this.isCongested = true
    this.handler.congested(true)
  }

  /** For how long the socket has taken none of the bytes that wait. */
  stalledMs(nowMs: number): number {
    return this.socket.writableLength === 0 ? 0 : nowMs - this.movedMs
  }

  private readonly written = (error?: Error | null): void => {
    this.movedMs = performance.now()
    if (error || !this.isCongested) return
    this.isCongested = this.socket.writableLength >= UNSENT_BYTES_MAX
    this.handler.congested(this.isCongested)
  }
}

function withRunsJoined(pieces: readonly Uint8Array[]): Uint8Array[] {
  const runs: Uint8Array[] = []
  let start = 0
  for (let end = 0; end <= pieces.length; end++) {
    const piece = pieces[end]
    if (piece !== undefined && piece.length <= JOINED_BYTES_MAX) continue
    if (end > start) runs.push(Buffer.concat(pieces.slice(start, end)))
    if (piece !== undefined) runs.push(piece)
    start = end + 1
  }
  return runs
}
