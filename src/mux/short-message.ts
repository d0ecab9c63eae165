import type { Stream, StreamHandler } from '../yamux/session.ts'

/** Collects one direction of a stream as a text of limited length. */
export class ShortMessage implements StreamHandler {
  private readonly stream: Stream
  private readonly bytesMax: number
  private readonly done: (text: string | undefined) => void
  private text = ''
  private isDone = false

  /** `done` is called once: with undefined if the stream was reset, or was too long and is now. */
  constructor(stream: Stream, bytesMax: number, done: (text: string | undefined) => void) {
    this.stream = stream
    this.bytesMax = bytesMax
    this.done = done
  }

  data(bytes: Uint8Array): void {
    if (this.text.length + bytes.length > this.bytesMax) {
      this.stream.reset()
      return this.conclude(undefined)
    }
    this.text += Buffer.from(bytes).toString('latin1')
    this.stream.consumed(bytes.length)
  }

  end(): void {
    this.conclude(this.text)
  }

  drain(): void {}

  reset(): void {
    this.conclude(undefined)
  }

  private conclude(text: string | undefined): void {
    if (this.isDone) return
    this.isDone = true
    this.done(text)
  }
}
