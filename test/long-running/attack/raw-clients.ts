import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { readFrame } from '../../support/http2/http2-frames.ts'
import type { Attacker } from './attacker.ts'

/** How many received bytes are searched for the node's answer. */
const RECEIVED_MAX_BYTES = 16_384

export interface RawClientOptions {
  /** The port of the attacker's requests by default. */
  readonly port?: number
  readonly count: number
  /** The number of addresses that they come from; one by default. */
  readonly addresses?: number
  /** Sent first on each connection. A function is called once per connection. */
  readonly opening: Uint8Array | string | (() => string)
  /**
   * Sent repeatedly after it, as fast as the node reads. Without it, the connection is silent. A
   * function gets the number of chunks before on this connection.
   */
  readonly chunk?: Uint8Array | string | ((index: number) => Uint8Array)
  /** The pause before each chunk. */
  readonly pauseMs?: number
  /** Whether the first chunk waits for the answer, for example to a handshake. */
  readonly waitsForAnswer?: boolean
  /** Whether the bytes received so far show that the node has understood the client. */
  readonly isAnswer?: (received: Buffer) => boolean
}

/** An `isAnswer` for HTTP/1.1: a response whose status begins with these digits. */
export function hasStatus(digits: string): (received: Buffer) => boolean {
  return (received) => received.includes(`HTTP/1.1 ${digits}`)
}

/** An `isAnswer` for HTTP/2: a frame of this type. */
export function hasFrame(type: number): (received: Buffer) => boolean {
  return (received) => {
    let next = readFrame(received)
    while (next !== undefined && next.frame.type !== type) next = readFrame(next.rest)
    return next !== undefined
  }
}

/**
 * Opens raw connections that reconnect when they are lost. Resolves when all were open once. The
 * attacker counts their `connections`, `answers` and `chunks`.
 */
export async function startRawClients(
  attacker: Attacker,
  options: RawClientOptions,
): Promise<void> {
  const { count } = options
  // In small groups, because the target is the node, not the kernel's accept queue.
  for (let begun = 0; begun < count; begun += 100) {
    const batch = Array.from({ length: Math.min(100, count - begun) }, (_, i) => begun + i)
    await Promise.all(batch.map(async (index) => new RawClient(attacker, options, index).begun))
  }
}

class RawClient {
  readonly begun: Promise<void>
  private readonly attacker: Attacker
  private readonly options: RawClientOptions
  private readonly index: number
  private hasBegun = (): void => {}

  constructor(attacker: Attacker, options: RawClientOptions, index: number) {
    this.attacker = attacker
    this.options = options
    this.index = index
    this.begun = new Promise((resolve) => {
      this.hasBegun = resolve
    })
    this.dial()
  }

  private dial(): void {
    const { config } = this.attacker
    const { port = config.port, addresses = 1, opening, waitsForAnswer = false } = this.options
    const localAddress = config.address.replace(/\d+$/, `${1 + (this.index % addresses)}`)
    const socket = connect({ port, host: '127.0.0.1', localAddress, noDelay: true })
    socket.on('error', () => {})
    socket.once('connect', () => {
      socket.write(typeof opening === 'function' ? opening() : opening)
      this.attacker.count('connections')
      this.hasBegun()
      if (!waitsForAnswer) this.sendChunks(socket, 0)
    })
    this.listen(socket)
    socket.once('close', () => setImmediate(() => this.dial()))
  }

  private listen(socket: Socket): void {
    const { isAnswer, waitsForAnswer = false } = this.options
    let received: Buffer | undefined = Buffer.of()
    socket.on('data', (bytes: Buffer) => {
      if (received === undefined || received.length > RECEIVED_MAX_BYTES) return
      received = Buffer.concat([received, bytes])
      if (isAnswer?.(received) !== true) return
      received = undefined
      this.attacker.count('answers')
      if (waitsForAnswer) this.sendChunks(socket, 0)
    })
  }

  private sendChunks(socket: Socket, index: number): void {
    const { chunk, pauseMs } = this.options
    if (chunk === undefined || socket.destroyed) return
    const write = (): void => {
      socket.write(typeof chunk === 'function' ? chunk(index) : chunk, (error) => {
        if (error) return
        this.attacker.count('chunks')
        this.sendChunks(socket, index + 1)
      })
    }
    if (pauseMs === undefined) setImmediate(write)
    else void this.attacker.ticker.after(pauseMs).then(write)
  }
}
