import { write, writeSync } from 'node:fs'
import { errorCode } from '../std/errors.ts'

/**
 * Lines are gathered for this time, or up to this many bytes: a write costs as much as a request.
 */
const GATHER_MS = 20
const GATHER_BYTES = 65_536
/** The most bytes that wait for a slow reader; further lines are lost. */
const WAITING_MAX_BYTES = 8_388_608
const RETRY_MS = 20
/** At the end, a reader that takes nothing for this long must not delay the exit any further. */
const STALLED_MS = 10_000

/**
 * Writes lines to a file descriptor in the thread pool, one write at a time, so that a reader that
 * does not read never blocks the program:
 *
 *     write() → [ line line line ][ line line … ]    a moment later a chunk leaves in one write
 *                  chunks, in order of time         → [ chunk ] → descriptor
 *                                                      in flight
 *
 * Lines that cannot be written are lost and counted; a closed pipe or a full disk does not end the
 * program. At the exit of the process the waiting lines are written.
 */
export class FdWriter {
  /** Lines lost since the start. */
  lost = 0
  /** Called with the number of newly lost lines, as soon as a write succeeds again. */
  onSpace: ((lines: number) => void) | undefined
  private reportedLost = 0
  private readonly fd: number
  /** Only the last chunk has room. */
  private readonly chunks: Chunk[] = []
  /**
   * A written chunk for reuse: allocating each one anew would cause full collections of the heap.
   */
  private spare: Chunk | undefined
  private waitingBytes = 0
  private inFlight = false
  private gathering: NodeJS.Timeout | undefined
  /** Runs while `close` waits; each write that succeeds starts it again. */
  private stalled: NodeJS.Timeout | undefined
  private onIdle: (() => void) | undefined

  constructor(fd: number) {
    this.fd = fd
    process.once('exit', this.onExit)
  }

  /** Writes a line, including its line end. Bytes are copied. */
  write(line: string | Uint8Array): void {
    const byteLength = typeof line === 'string' ? Buffer.byteLength(line) : line.length
    if (this.waitingBytes + byteLength > WAITING_MAX_BYTES) {
      this.lost += 1
      return
    }
    this.chunkWithRoom(byteLength).append(line)
    this.waitingBytes += byteLength
    if (!this.inFlight) this.gather()
  }

  /** Resolves when all lines are written, or when the reader has stopped reading. */
  close(): Promise<void> {
    process.off('exit', this.onExit)
    if (!this.inFlight) this.next()
    if (!this.inFlight) return Promise.resolve()
    return new Promise((resolve) => {
      this.stalled = setTimeout(resolve, STALLED_MS)
      this.onIdle = () => {
        clearTimeout(this.stalled)
        this.stalled = undefined
        resolve()
      }
    })
  }

  private readonly onExit = (): void => {
    try {
      for (const { bytes } of this.chunks) writeSync(this.fd, bytes)
    } catch {
      // The process ends; the failure cannot be reported anywhere.
    }
  }

  private chunkWithRoom(byteLength: number): Chunk {
    const last = this.chunks.at(-1)
    if (last !== undefined && last.room >= byteLength) return last
    const chunk = byteLength > GATHER_BYTES ? new Chunk(byteLength) : this.emptyChunk()
    this.chunks.push(chunk)
    return chunk
  }

  private emptyChunk(): Chunk {
    const { spare } = this
    this.spare = undefined
    return spare ?? new Chunk(GATHER_BYTES)
  }

  private gather(): void {
    if (this.waitingBytes >= GATHER_BYTES) this.next()
    else this.gathering ??= setTimeout(() => this.next(), GATHER_MS).unref()
  }

  private next(): void {
    clearTimeout(this.gathering)
    this.gathering = undefined
    const chunk = this.chunks.shift()
    this.inFlight = chunk !== undefined
    if (chunk === undefined) {
      this.onIdle?.()
      return
    }
    const { bytes } = chunk
    this.waitingBytes -= bytes.length
    this.send(chunk, bytes)
  }

  /** `rest`: the part of the chunk that is not written yet. */
  private send(chunk: Chunk, rest: Uint8Array): void {
    write(this.fd, rest, 0, rest.length, null, (error, written) => {
      if (error === null) this.stalled?.refresh()
      if (error === null && written === rest.length) this.sent(chunk)
      else if (error === null) this.send(chunk, rest.subarray(written))
      else if (errorCode(error) === 'EAGAIN') this.retry(chunk, rest)
      else {
        this.lost += chunk.lineCount
        this.next()
      }
    })
  }

  private sent(chunk: Chunk): void {
    const lines = this.lost - this.reportedLost
    this.reportedLost = this.lost
    if (lines > 0) this.onSpace?.(lines)
    chunk.clear()
    if (chunk.room === GATHER_BYTES) this.spare = chunk
    this.inFlight = false
    if (this.onIdle !== undefined) this.next()
    else if (this.chunks.length > 0) this.gather()
  }

  /**
   * The descriptor is in non-blocking mode and its pipe is full; there is no event when it drains.
   */
  private retry(chunk: Chunk, rest: Uint8Array): void {
    setTimeout(() => this.send(chunk, rest), RETRY_MS)
  }
}

/** Lines that are written together. */
class Chunk {
  lineCount = 0
  private readonly buffer: Buffer
  private length = 0

  constructor(byteLength: number) {
    this.buffer = Buffer.allocUnsafeSlow(byteLength)
  }

  get room(): number {
    return this.buffer.length - this.length
  }

  get bytes(): Uint8Array {
    return this.buffer.subarray(0, this.length)
  }

  clear(): void {
    this.lineCount = 0
    this.length = 0
  }

  append(line: string | Uint8Array): void {
    this.lineCount += 1
    if (typeof line === 'string') {
      this.length += this.buffer.write(line, this.length)
    } else {
      this.buffer.set(line, this.length)
      this.length += line.length
    }
  }
}
