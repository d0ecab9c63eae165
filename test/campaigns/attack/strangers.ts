import { connect } from 'node:net'
import type { Socket } from 'node:net'

/** The number of source addresses, which no other program of the campaign uses. */
const ADDRESSES = 16

/** Each attack is a process with addresses of its own: those of the last one are still banned. */
const NETWORK = `127.${1 + ((process.pid >> 8) % 250)}.${process.pid % 256}`

export interface StrangerOptions {
  readonly port: number
  readonly count: number
  /** Sent first on each connection. */
  readonly opening: Uint8Array | string
  /**
   * Sent repeatedly after it, as fast as the node reads. Without it, the connection is silent. A
   * function gets the number of chunks before on this connection.
   */
  readonly chunk?: Uint8Array | ((index: number) => Uint8Array)
  /** Sent once per second. */
  readonly drip?: string
  /**
   * Whether the chunk is sent after the first received bytes, for example the response to a
   * handshake.
   */
  readonly listensFirst?: boolean
}

/** Opens connections that reconnect when they are lost. Resolves when all were open once. */
export async function sendStrangers(options: StrangerOptions): Promise<void> {
  const { count } = options
  // In small groups, because the target is the node, not the kernel's accept queue.
  for (let begun = 0; begun < count; begun += 100) {
    const batch = Array.from({ length: Math.min(100, count - begun) }, (_, i) => begun + i)
    await Promise.all(batch.map(async (index) => new Stranger(options, index).begun))
  }
}

class Stranger {
  readonly begun: Promise<void>
  private readonly options: StrangerOptions
  private readonly address: string
  private hasBegun = (): void => {}

  constructor(options: StrangerOptions, index: number) {
    this.options = options
    this.address = `${NETWORK}.${2 + (index % ADDRESSES)}`
    this.begun = new Promise((resolve) => {
      this.hasBegun = resolve
    })
    this.come()
  }

  private come(): void {
    const { port, opening, listensFirst = false } = this.options
    const socket = connect({ port, host: '127.0.0.1', localAddress: this.address })
    socket.on('error', () => {})
    socket.once('connect', () => {
      socket.write(opening)
      this.hasBegun()
      if (!listensFirst) this.goOn(socket)
    })
    socket.once('data', () => {
      if (listensFirst) this.goOn(socket)
    })
    socket.resume()
    socket.once('close', () => setImmediate(() => this.come()))
  }

  private goOn(socket: Socket): void {
    const { chunk, drip } = this.options
    if (chunk !== undefined) pour(socket, chunk)
    if (drip === undefined) return
    const timer = setInterval(() => socket.write(drip), 1_000)
    socket.once('close', () => clearInterval(timer))
  }
}

/** Writes the bytes repeatedly, as fast as the node reads. */
function pour(socket: Socket, chunk: NonNullable<StrangerOptions['chunk']>): void {
  const next = (index: number): void => {
    if (socket.destroyed) return
    const bytes = typeof chunk === 'function' ? chunk(index) : chunk
    socket.write(bytes, () => setImmediate(next, index + 1))
  }
  next(0)
}
