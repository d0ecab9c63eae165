import type { Socket } from 'node:net'
import {
  type ProcessMemory,
  RESERVED_FRACTION,
  SAMPLE_INTERVAL_MS,
  USAGE_MARKS,
} from './process-memory.ts'
import { type AwaitedService, RequestQueue, type WaitingRequest } from './request-queue.ts'

/**
 * What a response takes before the agent can refuse it: its receive buffer, and one read. Node
 * decrypts several TLS records ahead, whatever the size of the receive buffer.
 */
const RESPONSE_BYTES = { ordinary: 256 * 1024, small: 16 * 1024, smallWithTls: 96 * 1024 } as const

/** New sockets get small receive buffers once the ordinary ones could fill this much memory. */
const ORDINARY_FRACTION = 1 / 8

/** This many requests to each service may pass the queue, so that long polls block no other. */
const PRIORITY_REQUESTS_MAX = 4

/** The requests that pass the queue may together reserve this much of a full memory. */
const OVERCOMMIT_FRACTION = 1 / 16

/** The bodies of waiting requests may fill this much memory, on top of the reservations. */
const WAITING_BODIES_FRACTION = 1 / 8

/** Reconnecting costs little if a connection completes only one request in this time. */
const SLOW_REUSE_MS = 5_000

/**
 * Keeps room for the responses that an agent awaits over HTTP/1.1. A service may answer all its
 * requests at once, and the kernel then fills every receive buffer, whether the agent reads or not.
 *
 * Each unanswered request therefore reserves what its response can take, and further requests wait.
 * To let many long polls fit, only the first sockets get an ordinary receive buffer. The others
 * connect with a small one, which is enlarged once a response needs it and the memory covers it.
 * A buffer cannot shrink again, so an enlarged socket is closed rather than kept for the next poll.
 */
export class ResponseMemory {
  private readonly memory: ProcessMemory
  /** Each entry belongs to an admitted request, so the memory limit bounds this queue. */
  private readonly queue = new RequestQueue()
  private queueTimer: NodeJS.Timeout | undefined
  private ordinarySocketCount = 0
  /** The reservations that were made for priority requests, although they did not fit. */
  private overcommittedBytes = 0

  constructor(memory: ProcessMemory) {
    this.memory = memory
  }

  /** Whether a request may be sent now. If not, it must wait in `enqueue`. */
  mayStart(service: AwaitedService): boolean {
    if (this.fitsReserve) return true
    return (hasPriority(service) || this.queue.isEmpty) && this.hasRoom(service)
  }

  /**
   * Starts the request once there is room, and returns a function that cancels it until then.
   * Returns undefined if there is no room for its body either.
   */
  enqueue(request: WaitingRequest): (() => void) | undefined {
    const { queue } = this
    const { limitBytes } = this.memory
    const isFull =
      queue.bodyBytes + request.bodyBytes > limitBytes * WAITING_BODIES_FRACTION &&
      queue.getBodyBytes(request.service) >= limitBytes * RESERVED_FRACTION
    if (isFull && request.bodyBytes > 0) return undefined
    this.queueTimer ??= setTimeout(this.serveQueue, SAMPLE_INTERVAL_MS.min)
    return queue.add(request)
  }

  /** Reserves room for a response. Returns a function that releases it. Call that only once. */
  reserve(service: AwaitedService, hasSmallBuffer: boolean): () => void {
    const { ordinary, small, smallWithTls } = RESPONSE_BYTES
    const smallBytes = service.isTls ? smallWithTls : small
    const byteCount = hasSmallBuffer ? smallBytes : ordinary
    const isOvercommitted = hasPriority(service) && !this.fitsReserve && !this.staysBelow('refuse')
    service.awaitedCount += 1
    this.memory.reservedBytes += byteCount
    if (isOvercommitted) this.overcommittedBytes += byteCount
    return () => {
      service.awaitedCount -= 1
      this.memory.reservedBytes -= byteCount
      if (isOvercommitted) this.overcommittedBytes -= byteCount
    }
  }

  /** Whether the next socket must get a small receive buffer. */
  get needsSmallBuffer(): boolean {
    const { sockets, limitBytes, reservedBytes } = this.memory
    // Sockets are counted only from the next tick, but their requests' reservations at once.
    const bytes = Math.max(this.ordinarySocketCount * RESPONSE_BYTES.ordinary, reservedBytes)
    return sockets !== undefined && bytes >= limitBytes * ORDINARY_FRACTION
  }

  /** Sets up a socket that is about to connect. */
  prepareSocket(socket: Socket, family: number, isSmall: boolean): void {
    if (isSmall) this.memory.sockets?.openWithSmallBuffer(socket, family)
    else this.countAsOrdinary(socket)
  }

  /** Enlarges a small receive buffer. Returns false if there is no room for that now. */
  tryEnlarge(socket: Socket): boolean {
    if (this.needsSmallBuffer && !this.staysBelow('closeIdle')) return false
    this.memory.sockets?.enlarge(socket)
    this.countAsOrdinary(socket)
    // The reservation lasts until a sample shows what the larger buffer holds.
    const { ordinary } = RESPONSE_BYTES
    this.memory.reservedBytes += ordinary
    setTimeout(() => (this.memory.reservedBytes -= ordinary), SAMPLE_INTERVAL_MS.max).unref()
    return true
  }

  /**
   * Whether to close an idle socket with an ordinary buffer, whose next request would reserve too
   * much. `reuseIntervalMs` is the time since it was last released or dialled.
   */
  isSurplus(reuseIntervalMs: number): boolean {
    const { sockets, limitBytes } = this.memory
    const otherBytes = (this.ordinarySocketCount - 1) * RESPONSE_BYTES.ordinary
    if (sockets === undefined || otherBytes < limitBytes * ORDINARY_FRACTION) return false
    return reuseIntervalMs >= SLOW_REUSE_MS || !this.queue.isEmpty
  }

  private countAsOrdinary(socket: Socket): void {
    this.ordinarySocketCount += 1
    socket.once('close', () => (this.ordinarySocketCount -= 1))
  }

  /** A few requests may start, whatever has filled the memory. */
  private get fitsReserve(): boolean {
    return this.memory.reservedBytes < this.memory.limitBytes * RESERVED_FRACTION
  }

  private hasRoom(service: AwaitedService): boolean {
    const mayOvercommit = this.overcommittedBytes < this.memory.limitBytes * OVERCOMMIT_FRACTION
    if (hasPriority(service) && mayOvercommit) return !this.memory.hasReached('reset')
    return this.staysBelow(this.fitsReserve ? 'reset' : 'refuse')
  }

  /** Whether the memory would stay below a mark if all awaited responses arrived now. */
  private staysBelow(mark: keyof typeof USAGE_MARKS): boolean {
    const { usage, limitBytes, reservedBytes } = this.memory
    return usage + reservedBytes / limitBytes < USAGE_MARKS[mark]
  }

  /** Runs on a timer, because only a new sample shows what the answered requests have taken. */
  private readonly serveQueue = (): void => {
    this.memory.expireSample()
    this.queue.serve((service) => this.hasRoom(service))
    this.queueTimer = this.queue.isEmpty ? undefined : this.queueTimer?.refresh()
  }
}

function hasPriority({ awaitedCount }: AwaitedService): boolean {
  return awaitedCount < PRIORITY_REQUESTS_MAX
}
