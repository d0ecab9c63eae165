import { write, writeSync } from 'node:fs'
import { errorCode } from '#std/errors.ts'

/**
 * Log lines are batched for this long, or until `BATCH_BYTES` are buffered. One write per line
 * would cost as much as proxying a request.
 */
const BATCH_DELAY_MS = 20
const BATCH_BYTES = 65_536
/** Maximum bytes buffered for a slow reader. Further lines are dropped. */
const BUFFERED_BYTES_MAX = 8_388_608
const RETRY_MS = 20
/** How long `close` waits for a reader that is making no progress. */
const STALL_TIMEOUT_MS = 10_000
/** A write is blocked if the event loop has been idle for this long without its result. */
const BLOCKED_AFTER_MS = 250
const NEWLINE = 0x0a

/**
 * Writes lines to a file descriptor from the thread pool, one write at a time, so that a stalled
 * reader never blocks the program:
 *
 *     write() → [ line line line ][ line line … ]    after a short delay, one write per chunk
 *                  chunks, oldest first             → [ chunk ] → descriptor
 *                                                      in flight
 *
 * Lines that cannot be written are dropped and counted, so a closed pipe or full disk does not
 * crash the program. Buffered lines are flushed when the process exits.
 */
export class FdWriter {
  /** The total number of dropped lines. */
  lostLines = 0
  /** Called with the number of newly dropped lines once a write succeeds again. */
  onLinesLost: ((lines: number) => void) | undefined
  private reportedLostLines = 0
  /** True during `onLinesLost`, whose report must not be dropped in turn. */
  private isReporting = false
  private readonly fd: number
  private readonly stallTimeoutMs: number
  /** Buffered chunks, oldest first. Only the last one is appended to. */
  private readonly chunks: Chunk[] = []
  /**
   * A written chunk kept for reuse. Allocating a new one each time would trigger full garbage
   * collections.
   */
  private spareChunk: Chunk | undefined
  private bufferedBytes = 0
  private isWriteInFlight = false
  /** The event loop's total idle time when the pending system call began, if there is one. */
  private idleMsAtWrite: number | undefined
  /** True from a stall timeout until the next successful write. */
  private hasStalled = false
  private flushTimer: NodeJS.Timeout | undefined
  /** The stall timeout while `close` is waiting. Every successful write restarts the timer. */
  private stallTimer: NodeJS.Timeout | undefined
  private onIdle: (() => void) | undefined

  constructor(fd: number, stallTimeoutMs = STALL_TIMEOUT_MS) {
    this.fd = fd
    this.stallTimeoutMs = stallTimeoutMs
    process.once('exit', this.onExit)
  }

  /** Whether a thread is stuck in a write, which happens only if the descriptor is blocking. */
  get isBlocked(): boolean {
    if (this.idleMsAtWrite === undefined) return false
    return performance.nodeTiming.idleTime - this.idleMsAtWrite > BLOCKED_AFTER_MS
  }

  /** Buffers one or more lines, including their line endings. Bytes are copied. */
  write(line: string | Uint8Array): void {
    const byteLength = typeof line === 'string' ? Buffer.byteLength(line) : line.length
    if (this.bufferedBytes + byteLength > BUFFERED_BYTES_MAX && !this.isReporting) {
      this.lostLines += countLines(typeof line === 'string' ? Buffer.from(line) : line)
      return
    }
    this.getChunkWithSpace(byteLength).append(line)
    this.bufferedBytes += byteLength
    if (!this.isWriteInFlight) this.scheduleFlush()
  }

  /** Resolves once all lines are written, or the reader has stalled. */
  close(): Promise<void> {
    process.off('exit', this.onExit)
    if (!this.isWriteInFlight) this.flushNextChunk()
    if (!this.isWriteInFlight || this.hasStalled) return Promise.resolve()
    return new Promise((resolve) => {
      this.stallTimer = setTimeout(() => {
        this.hasStalled = true
        resolve()
      }, this.stallTimeoutMs)
      this.onIdle = () => {
        clearTimeout(this.stallTimer)
        this.stallTimer = undefined
        resolve()
      }
    })
  }

  private readonly onExit = (): void => {
    if (this.isBlocked) return
    try {
      for (const { bytes } of this.chunks) writeSync(this.fd, bytes)
    } catch {
      // The process is exiting, so there is nowhere to report the failure.
    }
  }

  private getChunkWithSpace(byteLength: number): Chunk {
    const lastChunk = this.chunks.at(-1)
    if (lastChunk !== undefined && lastChunk.freeBytes >= byteLength) return lastChunk
    const chunk = byteLength > BATCH_BYTES ? new Chunk(byteLength) : this.takeEmptyChunk()
    this.chunks.push(chunk)
    return chunk
  }

  private takeEmptyChunk(): Chunk {
    const { spareChunk } = this
    this.spareChunk = undefined
    return spareChunk ?? new Chunk(BATCH_BYTES)
  }

  private scheduleFlush(): void {
    if (this.bufferedBytes >= BATCH_BYTES) this.flushNextChunk()
    else this.flushTimer ??= setTimeout(() => this.flushNextChunk(), BATCH_DELAY_MS).unref()
  }

  private flushNextChunk(): void {
    clearTimeout(this.flushTimer)
    this.flushTimer = undefined
    const chunk = this.chunks.shift()
    this.isWriteInFlight = chunk !== undefined
    if (chunk === undefined) {
      this.onIdle?.()
      return
    }
    const { bytes } = chunk
    this.bufferedBytes -= bytes.length
    this.send(chunk, bytes)
  }

  /** Writes `rest`, the part of the chunk that has not been written yet. */
  private send(chunk: Chunk, rest: Uint8Array): void {
    this.idleMsAtWrite = performance.nodeTiming.idleTime
    write(this.fd, rest, 0, rest.length, null, (error, bytesWritten) => {
      this.idleMsAtWrite = undefined
      if (error === null) {
        this.hasStalled = false
        this.stallTimer?.refresh()
      }
      if (error === null && bytesWritten === rest.length) this.handleWritten(chunk)
      else if (error === null) this.send(chunk, rest.subarray(bytesWritten))
      else if (errorCode(error) === 'EAGAIN') this.retry(chunk, rest)
      else {
        this.lostLines += countLines(rest)
        this.flushNextChunk()
      }
    })
  }

  private handleWritten(chunk: Chunk): void {
    const lines = this.lostLines - this.reportedLostLines
    this.reportedLostLines = this.lostLines
    this.isReporting = true
    if (lines > 0) this.onLinesLost?.(lines)
    this.isReporting = false
    chunk.clear()
    if (chunk.freeBytes === BATCH_BYTES) this.spareChunk = chunk
    this.isWriteInFlight = false
    if (this.onIdle !== undefined) this.flushNextChunk()
    else if (this.chunks.length > 0) this.scheduleFlush()
  }

  /**
   * Retries after a delay. The descriptor is non-blocking and its pipe is full or its terminal is
   * paused, and there is no drain event to wait for.
   */
  private retry(chunk: Chunk, rest: Uint8Array): void {
    setTimeout(() => this.send(chunk, rest), RETRY_MS)
  }
}

function countLines(bytes: Uint8Array): number {
  let count = 0
  for (let start = 0; start < bytes.length; count++)
    start = bytes.indexOf(NEWLINE, start) + 1 || bytes.length
  return count
}

/** A batch of lines written in a single call. */
class Chunk {
  private readonly buffer: Buffer
  private length = 0

  constructor(byteLength: number) {
    this.buffer = Buffer.allocUnsafeSlow(byteLength)
  }

  get freeBytes(): number {
    return this.buffer.length - this.length
  }

  get bytes(): Uint8Array {
    return this.buffer.subarray(0, this.length)
  }

  clear(): void {
    this.length = 0
  }

  append(line: string | Uint8Array): void {
    if (typeof line === 'string') {
      this.length += this.buffer.write(line, this.length)
    } else {
      this.buffer.set(line, this.length)
      this.length += line.length
    }
  }
}
