import {
  selectEvictions,
  WINDOW_GROWTH_FRACTION,
  type BufferHolderSet,
  type MemoryPressure,
} from '#std/receive-budget.ts'
import { IdMap } from '#std/id-map.ts'
import type { SessionConfig } from './config.ts'
import type { YamuxError } from './errors.ts'
import { MuxStream } from './mux-stream.ts'
import type { StreamOwner, StreamWriter } from './mux-stream.ts'
import { AckBacklog } from './ack-backlog.ts'
import { InFlightLimit } from './flight-limit.ts'
import type { InFlightLimitOwner } from './flight-limit.ts'
import { LateFrameAllowance } from './flood-guard.ts'
import { SendScheduler } from './send-scheduler.ts'

/** A session's open streams by ID, and the state that they share. */
export class StreamSet implements StreamOwner, InFlightLimitOwner, BufferHolderSet {
  readonly config: SessionConfig
  readonly writer: StreamWriter
  readonly ackBacklog: AckBacklog
  readonly inFlightLimit: InFlightLimit
  readonly scheduler: SendScheduler
  readonly lateFrames = new LateFrameAllowance()
  nowMs: number
  bufferedBytes = 0
  abandonedCount = 0
  private readonly streamsById = new IdMap<MuxStream>()
  private nextId: number
  /** Total growth of all receive windows beyond their initial size. */
  private grownBytes = 0
  private finishedCount = 0

  constructor(config: SessionConfig, writer: StreamWriter, nowMs: number) {
    this.config = config
    this.writer = writer
    this.nowMs = nowMs
    this.ackBacklog = new AckBacklog(config.unackedStreamsMax, this)
    this.inFlightLimit = new InFlightLimit(this, config.initialInFlightBytes)
    this.scheduler = new SendScheduler(this.inFlightLimit, config.writeStallTimeoutMs)
    this.nextId = config.role === 'client' ? 1 : 2
    config.budget?.register?.(this)
  }

  get size(): number {
    return this.streamsById.size
  }

  /** Number of active streams, excluding finished ones that are only waiting for the peer. */
  get activeCount(): number {
    return this.streamsById.size - this.finishedCount
  }

  get isFull(): boolean {
    return this.streamsById.size >= this.config.streamsMax
  }

  /** True if stream IDs remain. IDs are never reused. */
  get hasFreeIds(): boolean {
    return this.nextId <= this.config.streamIdMax
  }

  /** Returns true if `id` has the peer's parity. ID 0 belongs to the session. */
  isPeerId(id: number): boolean {
    return id !== 0 && id % 2 !== this.nextId % 2
  }

  get(id: number): MuxStream | undefined {
    return this.streamsById.get(id)
  }

  open(): MuxStream {
    const id = this.nextId
    this.nextId += 2
    return this.add(new MuxStream(this, id, 'idle'))
  }

  createInboundStream(id: number): MuxStream {
    return this.add(new MuxStream(this, id, 'offered'))
  }

  /** Ticks every stream. Deadlines are enforced only if `hasDeadlines` is set. */
  tick(nowMs: number, hasDeadlines: boolean): void {
    for (const stream of this.streamsById.members()) stream.tick(nowMs, hasDeadlines)
    if (hasDeadlines) this.scheduler.tick(nowMs)
  }

  /** Notifies all streams that the peer is unresponsive. */
  notifyUnresponsive(error: YamuxError): void {
    for (const stream of this.streamsById.members()) stream.onUnresponsive(error)
  }

  /** Aborts the streams that have not sent their SYN yet. */
  abortIdleStreams(error: YamuxError): void {
    for (const stream of this.streamsById.members()) if (stream.isIdle) stream.abortLocally(error)
  }

  /** Aborts all streams and unregisters the session from the shared memory budget. */
  abortAll(error: YamuxError): void {
    for (const stream of this.streamsById.members()) stream.abortLocally(error)
    this.config.budget?.unregister?.(this)
  }

  holders(): MuxStream[] {
    return this.streamsById.members()
  }

  // StreamOwner: called by the streams.

  trackBuffered(byteCount: number): void {
    const { budget, bufferedBytesMax } = this.config
    this.bufferedBytes += byteCount
    budget?.adjustBufferedBytes(byteCount, this.nowMs)
    if (byteCount <= 0 || this.bufferedBytes <= bufferedBytesMax) return
    for (const stream of selectEvictions(this, bufferedBytesMax, this.nowMs)) stream.evict('own')
  }

  get rttMs(): number {
    return this.inFlightLimit.windowRttMs
  }

  /** Unlike `rttMs`, this does not grow when the peer is short of CPU. */
  get minRttMs(): number {
    return Math.min(this.rttMs, this.inFlightLimit.pings.minRttMs)
  }

  get windowBytesMax(): number {
    return this.config.windowBytesMax
  }

  clockMs(): number {
    return this.writer.clockMs?.() ?? this.nowMs
  }

  growWindow(byteCount: number): boolean {
    const { budget, bufferedBytesMax } = this.config
    const fitsLimit =
      this.bufferedBytes + this.grownBytes + byteCount <= bufferedBytesMax * WINDOW_GROWTH_FRACTION
    if ((byteCount > 0 && !fitsLimit) || budget?.grow(byteCount) === false) return false
    this.grownBytes += byteCount
    return true
  }

  getPressure(client: string): MemoryPressure {
    return this.config.budget?.getPressure?.(client) ?? 'none'
  }

  onStreamFinished(): void {
    this.finishedCount += 1
  }

  remove(streamId: number, wasFinished: boolean): void {
    this.streamsById.delete(streamId)
    this.config.budget?.adjustStreamCount?.(-1)
    if (wasFinished) this.finishedCount -= 1
  }

  private add(stream: MuxStream): MuxStream {
    this.streamsById.add(stream)
    this.config.budget?.adjustStreamCount?.(1)
    return stream
  }
}
