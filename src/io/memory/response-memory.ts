import type { Socket } from 'node:net'
import { FairQueue } from '#std/fair-queue.ts'
import {
  type ProcessMemory,
  RESERVED_FRACTION,
  SAMPLE_INTERVAL_MS,
  USAGE_MARKS,
} from './process-memory.ts'

/**
 * What a response takes before the agent can refuse it: its receive buffer, and one read. Node
 * decrypts several TLS records ahead, whatever the size of the receive buffer.
 */
const RESPONSE_BYTES = { ordinary: 256 * 1024, small: 16 * 1024, smallWithTls: 96 * 1024 } as const

/** New sockets get small receive buffers once the ordinary ones could fill this much memory. */
const ORDINARY_FRACTION = 1 / 8

/**
 * Keeps room for the responses that an agent awaits over HTTP/1.1. A service may answer all its
 * requests at once, and the kernel then fills every receive buffer, whether the agent reads or not.
 *
 * Each unanswered request therefore reserves what its response can take, and further requests wait.
 * To let many long polls fit, only the first sockets get an ordinary receive buffer. The others
 * connect with a small one, which is enlarged once a response needs it and the memory covers it.
 */
export class ResponseMemory {
  private readonly memory: ProcessMemory
  /** Each entry belongs to an admitted request, so the memory limit bounds this queue. */
  private readonly queue = new FairQueue<() => void>()
  private queueTimer: NodeJS.Timeout | undefined
  private awaitedCount = 0
  /** What the awaited responses would take if all had small receive buffers. */
  private awaitedBytes = 0
  private ordinarySocketCount = 0

  constructor(memory: ProcessMemory) {
    this.memory = memory
  }

  /**
   * Reserves room for one response. Returns a function that releases it, which must be called once,
   * or undefined if the request has to wait.
   */
  tryReserve(isTls: boolean): (() => void) | undefined {
    if (!this.fitsReserve && (this.queue.size > 0 || !this.hasRoom)) return undefined
    return this.reserve(isTls)
  }

  /** Like `tryReserve`, but calls `start` once there is room. Clients take turns. */
  enqueue(client: string, isTls: boolean, start: () => void): () => void {
    let release = (): void => this.queue.remove(ticket)
    const ticket = this.queue.add(client, () => {
      release = this.reserve(isTls)
      start()
    })
    this.queueTimer ??= setTimeout(this.serveQueue, SAMPLE_INTERVAL_MS.min)
    return () => release()
  }

  /** Chooses the receive buffer of a socket that is about to connect. */
  readonly prepareSocket = (socket: Socket, family: number): void => {
    if (this.fitsOrdinaryShare) this.countAsOrdinary(socket)
    else this.memory.sockets?.openWithSmallBuffer(socket, family)
  }

  /** Enlarges a small receive buffer. Returns false if there is no room for that now. */
  tryEnlarge(socket: Socket): boolean {
    const worstUsage = this.getUsage(this.ordinarySocketCount)
    if (!this.fitsOrdinaryShare && worstUsage >= USAGE_MARKS.closeIdle) return false
    this.memory.sockets?.enlarge(socket)
    this.countAsOrdinary(socket)
    return true
  }

  private reserve(isTls: boolean): () => void {
    const byteCount = isTls ? RESPONSE_BYTES.smallWithTls : RESPONSE_BYTES.small
    this.awaitedCount += 1
    this.awaitedBytes += byteCount
    return () => {
      this.awaitedCount -= 1
      this.awaitedBytes -= byteCount
    }
  }

  private countAsOrdinary(socket: Socket): void {
    this.ordinarySocketCount += 1
    socket.once('close', () => (this.ordinarySocketCount -= 1))
  }

  private get fitsOrdinaryShare(): boolean {
    const ordinaryBytes = this.ordinarySocketCount * RESPONSE_BYTES.ordinary
    return ordinaryBytes < this.memory.limitBytes * ORDINARY_FRACTION
  }

  /** A few requests may start, whatever has filled the memory. */
  private get fitsReserve(): boolean {
    const { sockets, limitBytes } = this.memory
    const ordinaryBytes = sockets === undefined ? this.awaitedCount * RESPONSE_BYTES.ordinary : 0
    return this.awaitedBytes + ordinaryBytes < limitBytes * RESERVED_FRACTION
  }

  private get hasRoom(): boolean {
    const ordinaryCountMax = this.memory.sockets === undefined ? Infinity : this.ordinarySocketCount
    return this.getUsage(Math.min(this.awaitedCount, ordinaryCountMax)) < USAGE_MARKS.refuse
  }

  /** The memory usage if all awaited responses arrived, and `ordinaryCount` sockets filled up. */
  private getUsage(ordinaryCount: number): number {
    const reservedBytes = this.awaitedBytes + ordinaryCount * RESPONSE_BYTES.ordinary
    return this.memory.usage + reservedBytes / this.memory.limitBytes
  }

  /** Runs on a timer, because only a new sample shows what the answered requests have taken. */
  private readonly serveQueue = (): void => {
    this.memory.expireSample()
    if (this.fitsReserve) this.queue.next()?.()
    while (this.queue.size > 0 && this.hasRoom) this.queue.next()?.()
    this.queueTimer = this.queue.size > 0 ? this.queueTimer?.refresh() : undefined
  }
}
