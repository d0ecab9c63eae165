import type { Stream, StreamHandler } from '#core/yamux/session.ts'

/** Reads a stream's incoming bytes into a string until FIN, up to a size limit. */
export class ShortMessageReader implements StreamHandler {
  private readonly stream: Stream
  private readonly bytesMax: number
  private readonly onDone: (text: string | undefined) => void
  private text = ''
  private isDone = false

  /**
   * `onDone` is called once with the message, or with undefined if the stream was reset or the
   * message exceeded `bytesMax`.
   */
  constructor(stream: Stream, bytesMax: number, onDone: (text: string | undefined) => void) {
    this.stream = stream
    this.bytesMax = bytesMax
    this.onDone = onDone
  }

  data(bytes: Uint8Array): void {
    if (this.text.length + bytes.length > this.bytesMax) {
      this.stream.reset()
      return this.finish(undefined)
    }
    this.text += Buffer.from(bytes).toString('latin1')
    this.stream.consumed(bytes.length)
  }

  end(): void {
    this.finish(this.text)
  }

  drain(): void {}

  reset(): void {
    this.finish(undefined)
  }

  private finish(text: string | undefined): void {
    if (this.isDone) return
    this.isDone = true
    this.onDone(text)
  }
}
