import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'

type WriteDone = (error?: Error | null) => void

/** A client's socket without a network. The test acts as the client. */
export class FakeSocket extends Duplex {
  readonly remoteAddress = '192.0.2.7'
  readonly connecting = false
  bytesRead = 0
  bytesWritten = 0
  /** All bytes that were sent to the client, as text. */
  sent = ''
  /** Whether a FIN was sent to the client. */
  hasEnded = false
  /** Whether a RST was sent to the client. */
  isReset = false
  keepAliveMs: number | undefined
  private isReading = true
  private unread: WriteDone | undefined

  constructor() {
    // The limit of Node 20; newer versions take 64 KiB before a write reports a slow reader.
    super({ allowHalfOpen: true, writableHighWaterMark: 16_384 })
  }

  /** This object, cast to the type that the code under test needs. */
  get asSocket(): Socket {
    return this as unknown as Socket
  }

  // The actions of the client.

  receive(text: string): void {
    this.bytesRead += text.length
    this.push(Buffer.from(text, 'latin1'))
  }

  receiveEnd(): void {
    this.push(null)
  }

  stopReading(): void {
    this.isReading = false
  }

  readOn(): void {
    this.isReading = true
    const done = this.unread
    this.unread = undefined
    done?.()
  }

  // The methods that net.Socket has and Duplex has not.

  destroySoon(): void {
    if (this.writable) this.end()
    if (this.writableFinished) this.destroy()
    else this.once('finish', () => this.destroy())
  }

  resetAndDestroy(): this {
    this.isReset = true
    return this.destroy()
  }

  setKeepAlive(_enable: boolean, initialDelayMs: number): this {
    this.keepAliveMs = initialDelayMs
    return this
  }

  readonly setTimeout = (): this => this

  override _read(): void {
    // `receive` pushes.
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: WriteDone): void {
    this.sent += chunk.toString('latin1')
    this.bytesWritten += chunk.length
    if (this.isReading) done()
    else this.unread = done
  }

  override _final(done: WriteDone): void {
    this.hasEnded = true
    done()
  }
}

/** Resolves when all data sent so far has been read and the tick's responses are flushed. */
export async function settled(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve))
}
