import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { readFrame } from '../../support/http2/http2-frames.ts'
import type { Party } from './party.ts'

/** A node's answer is looked for in so many bytes. */
const HEARD_MAX_BYTES = 16_384

export interface StrangerOptions {
  /** The port of the party's requests by default. */
  readonly port?: number
  readonly count: number
  /** The number of addresses that they come from; one by default. */
  readonly addresses?: number
  /** Sent first on each connection. A function is asked each time. */
  readonly opening: Uint8Array | string | (() => string)
  /**
   * Sent repeatedly after it, as fast as the node reads. Without it, the connection is silent. A
   * function gets the number of chunks before on this connection.
   */
  readonly chunk?: Uint8Array | string | ((index: number) => Uint8Array)
  /** The pause before each chunk. */
  readonly pauseMs?: number
  /** Whether the first chunk waits for the answer, for example to a handshake. */
  readonly listensFirst?: boolean
  /** Whether the bytes received so far show that the node has understood the stranger. */
  readonly isAnswer?: (heard: Buffer) => boolean
}

/** An `isAnswer` for HTTP/1.1: a response whose status begins with these digits. */
export function hasStatus(digits: string): (heard: Buffer) => boolean {
  return (heard) => heard.includes(`HTTP/1.1 ${digits}`)
}

/** An `isAnswer` for HTTP/2: a frame of this type. */
export function hasFrame(type: number): (heard: Buffer) => boolean {
  return (heard) => {
    let next = readFrame(heard)
    while (next !== undefined && next.frame.type !== type) next = readFrame(next.rest)
    return next !== undefined
  }
}

/**
 * Opens raw connections that reconnect when they are lost. Resolves when all were open once. The
 * party counts their `connections`, `answers` and `chunks`.
 */
export async function sendStrangers(party: Party, options: StrangerOptions): Promise<void> {
  const { count } = options
  // In small groups, because the target is the node, not the kernel's accept queue.
  for (let begun = 0; begun < count; begun += 100) {
    const batch = Array.from({ length: Math.min(100, count - begun) }, (_, i) => begun + i)
    await Promise.all(batch.map(async (index) => new Stranger(party, options, index).begun))
  }
}

class Stranger {
  readonly begun: Promise<void>
  private readonly party: Party
  private readonly options: StrangerOptions
  private readonly index: number
  private hasBegun = (): void => {}

  constructor(party: Party, options: StrangerOptions, index: number) {
    this.party = party
    this.options = options
    this.index = index
    this.begun = new Promise((resolve) => {
      this.hasBegun = resolve
    })
    this.come()
  }

  private come(): void {
    const { orders } = this.party
    const { port = orders.port, addresses = 1, opening, listensFirst = false } = this.options
    const localAddress = orders.address.replace(/\d+$/, `${1 + (this.index % addresses)}`)
    const socket = connect({ port, host: '127.0.0.1', localAddress, noDelay: true })
    socket.on('error', () => {})
    socket.once('connect', () => {
      socket.write(typeof opening === 'function' ? opening() : opening)
      this.party.count('connections')
      this.hasBegun()
      if (!listensFirst) this.pour(socket, 0)
    })
    this.listen(socket)
    socket.once('close', () => setImmediate(() => this.come()))
  }

  private listen(socket: Socket): void {
    const { isAnswer, listensFirst = false } = this.options
    let heard: Buffer | undefined = Buffer.of()
    socket.on('data', (bytes: Buffer) => {
      if (heard === undefined || heard.length > HEARD_MAX_BYTES) return
      heard = Buffer.concat([heard, bytes])
      if (isAnswer?.(heard) !== true) return
      heard = undefined
      this.party.count('answers')
      if (listensFirst) this.pour(socket, 0)
    })
  }

  private pour(socket: Socket, index: number): void {
    const { chunk, pauseMs } = this.options
    if (chunk === undefined || socket.destroyed) return
    const write = (): void => {
      socket.write(typeof chunk === 'function' ? chunk(index) : chunk, (error) => {
        if (error) return
        this.party.count('chunks')
        this.pour(socket, index + 1)
      })
    }
    if (pauseMs === undefined) setImmediate(write)
    else void this.party.ticker.after(pauseMs).then(write)
  }
}
