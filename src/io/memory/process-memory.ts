import type { SocketBuffers } from './socket-buffers.ts'

const KIB = 1_024

/** What each open object costs without its buffers, rounded up from docs/manage/sizing.md. */
const COST_BYTES = {
  connection: 8 * KIB,
  tls: 32 * KIB,
  tunnel: 24 * KIB,
  stream: 16 * KIB,
} as const

export type ChargedKind = keyof typeof COST_BYTES

/** The kernel's structures for a socket, which count against a cgroup but are in neither figure. */
const SOCKET_KERNEL_BYTES = 4 * KIB

/** The fractions of the memory limit at which a process takes each step, mildest first. */
export const USAGE_MARKS = { slowDown: 0.5, closeIdle: 0.7, refuse: 0.8, reset: 0.9 } as const

/** Tunnels, connections and small requests may use this fraction beyond the `refuse` mark. */
const HEADROOM_FRACTION = 0.05

/** Each kind of work also keeps this fraction of the limit, whatever has filled the memory. */
export const RESERVED_FRACTION = 1 / 64

/** A sample lasts as long as the fastest growth would need to reach the `refuse` mark. */
export const SAMPLE_INTERVAL_MS = { min: 20, max: 1_000 } as const
const FILL_BYTES_PER_MS_MAX = 2 * KIB * KIB

/** The pause after a full GC, as a multiple of its duration. It is short before a reset. */
const RECLAIM_PAUSE_FACTOR = { usual: 4, urgent: 1 } as const
/** A process that refuses or delays work collects this often, even without a sign of garbage. */
const RECLAIM_INTERVAL_MS = 5_000

export interface MemorySample {
  readonly limitBytes: number
  readonly privateBytes: number
  /** The socket buffers that count against the limit. */
  readonly socketBytes: number
  /** The used fraction of V8's heap limit, at which V8 aborts the process. */
  readonly heapUsage: number
}

export interface MemoryRuntime {
  measure(): MemorySample
  /** Collects garbage. Returns false if the allocator keeps the freed memory for reuse. */
  reclaim(): boolean
}

/**
 * Tracks how near a process is to its memory limit, by measuring what the kernel counts. Charges
 * for connections, streams and buffers cover the time between two samples.
 */
export class ProcessMemory {
  /** Unset in the SDK, where most memory is the application's. Only the charges count there. */
  runtime: MemoryRuntime | undefined
  /** Unset in the SDK, and where libc is unavailable. */
  sockets: SocketBuffers | undefined
  /** The room that an agent keeps for awaited responses. It is not part of the usage. */
  reservedBytes = 0
  private readonly counts = { connection: 0, tls: 0, tunnel: 0, stream: 0 }
  /** The counts when there last was room for more. */
  private readonly fittingCounts = { connection: 0, stream: 0 }
  private chargedBytes = 0
  private sample: MemorySample
  private sampleExpiresAtMs = 0
  /** What the last sample measured beyond the charges of that time. */
  private unchargedBytes = 0
  /** Until the sample expires, charges below this reach no mark. It saves requests a clock read. */
  private ampleBytesMax = 0
  private expiryTimer: NodeJS.Timeout | undefined
  /** The highest figures since freed memory was last returned to the kernel. */
  private peak = { privateBytes: 0, chargedBytes: 0 }
  /** The last full GC, with the least memory and the most charges since then. */
  private lastGc = { atMs: Number.NEGATIVE_INFINITY, durationMs: 0, ownBytes: 0, chargedBytes: 0 }

  constructor(limitBytes: number) {
    this.sample = { limitBytes, privateBytes: 0, socketBytes: 0, heapUsage: 0 }
  }

  get limitBytes(): number {
    return this.sample.limitBytes
  }

  get socketBytes(): number {
    return this.sample.socketBytes
  }

  /** Roughly how many sockets lead to clients or services. An agent has one for each stream. */
  get peerCount(): number {
    return Math.max(this.counts.connection - this.counts.tunnel, this.counts.stream)
  }

  get usedBytes(): number {
    if (this.runtime !== undefined && performance.now() >= this.sampleExpiresAtMs)
      this.takeSample(this.runtime)
    return this.unchargedBytes + this.chargedBytes
  }

  /**
   * The fraction of the limit that is unavailable to new work. Memory that was released, but that
   * the allocator has kept, counts as free. It cannot hold everything, so that ends near the limit.
   */
  get usage(): number {
    const { usedBytes, sample, peak } = this
    const releasedBytes = peak.chargedBytes - this.chargedBytes
    const isCritical = usedBytes > sample.limitBytes * (USAGE_MARKS.reset + HEADROOM_FRACTION)
    const keptBytes = releasedBytes - (peak.privateBytes - sample.privateBytes)
    const freeBytes = isCritical ? 0 : Math.max(keptBytes, 0)
    return Math.max((usedBytes - freeBytes) / sample.limitBytes, sample.heapUsage)
  }

  /**
   * Returns how much memory streams must give up, which the next sample will then reflect. Possible
   * garbage, including that of streams just reset, counts only once it has survived a GC.
   */
  takeExcessBytes(): number {
    const excessBytes = this.usedBytes - this.garbageBytes - this.limitBytes * USAGE_MARKS.reset
    if (excessBytes < 0) return 0
    this.expireSample()
    return excessBytes + this.limitBytes * HEADROOM_FRACTION
  }

  expireSample(): void {
    this.sampleExpiresAtMs = 0
  }

  hasReached(mark: keyof typeof USAGE_MARKS): boolean {
    return this.chargedBytes >= this.ampleBytesMax && this.usage >= USAGE_MARKS[mark]
  }

  /** A few transfers fit beside a full fleet, unless their socket buffers take the room. */
  admitsTransfer(): boolean {
    if (this.hasReached('refuse'))
      return this.isReserved(this.counts.stream * COST_BYTES.stream + this.socketBytes)
    this.fittingCounts.stream = this.counts.stream
    return true
  }

  admitsSmallRequest(): boolean {
    return this.admitsWithReserve('stream', this.counts.stream, COST_BYTES.stream)
  }

  admitsConnection(): boolean {
    const clientCount = this.counts.connection - this.counts.tunnel
    return this.admitsWithReserve('connection', clientCount, COST_BYTES.tls)
  }

  admitsTunnel(): boolean {
    return this.hasHeadroom || this.isReserved(this.counts.tunnel * COST_BYTES.tls)
  }

  adjustCount(kind: ChargedKind, change: number): void {
    this.counts[kind] += change
    this.chargedBytes += change * COST_BYTES[kind]
  }

  adjustBytes(byteCount: number): void {
    this.chargedBytes += byteCount
  }

  /** The most that a GC could free: the growth since the last one, and the released charges. */
  private get garbageBytes(): number {
    const { sample, lastGc } = this
    const releasedBytes = Math.max(0, lastGc.chargedBytes - this.chargedBytes)
    return getOwnBytes(sample) - lastGc.ownBytes + releasedBytes
  }

  private get hasHeadroom(): boolean {
    return !this.hasReached('refuse') || this.usage < USAGE_MARKS.refuse + HEADROOM_FRACTION
  }

  /** The reserve begins after the work that fitted, which may all be stalled. */
  private admitsWithReserve(kind: 'connection' | 'stream', count: number, cost: number): boolean {
    if (this.hasHeadroom || count < this.fittingCounts[kind]) this.fittingCounts[kind] = count
    return this.isReserved((count - this.fittingCounts[kind]) * cost)
  }

  private isReserved(byteCount: number): boolean {
    return byteCount < this.limitBytes * RESERVED_FRACTION
  }

  private takeSample(runtime: MemoryRuntime): void {
    this.record(runtime.measure())
    const startedAtMs = performance.now()
    if (!this.shouldReclaim(startedAtMs)) return
    if (runtime.reclaim()) this.peak = { privateBytes: 0, chargedBytes: 0 }
    const atMs = performance.now()
    this.lastGc = { atMs, durationMs: atMs - startedAtMs, ownBytes: Infinity, chargedBytes: 0 }
    this.record(runtime.measure())
  }

  private record(sample: MemorySample): void {
    const { counts, chargedBytes, peak, lastGc } = this
    // An agent has no client connections, but a socket for each stream.
    const kernelBytes = (counts.connection || counts.stream) * SOCKET_KERNEL_BYTES
    this.sample = sample
    this.unchargedBytes = sample.privateBytes + sample.socketBytes + kernelBytes - chargedBytes
    this.scheduleExpiry()
    peak.privateBytes = Math.max(peak.privateBytes, sample.privateBytes)
    peak.chargedBytes = Math.max(peak.chargedBytes, chargedBytes)
    lastGc.ownBytes = Math.min(lastGc.ownBytes, getOwnBytes(sample))
    lastGc.chargedBytes = Math.max(lastGc.chargedBytes, chargedBytes)
  }

  private scheduleExpiry(): void {
    const { limitBytes, unchargedBytes, sample } = this
    const { min, max } = SAMPLE_INTERVAL_MS
    const roomBytes = limitBytes * USAGE_MARKS.refuse - unchargedBytes - this.chargedBytes
    const intervalMs = Math.max(min, Math.min(max, Math.floor(roomBytes / FILL_BYTES_PER_MS_MAX)))
    this.sampleExpiresAtMs = performance.now() + intervalMs
    this.ampleBytesMax =
      limitBytes * USAGE_MARKS.slowDown - Math.max(unchargedBytes, sample.heapUsage * limitBytes)
    clearTimeout(this.expiryTimer)
    this.expiryTimer = setTimeout(() => (this.ampleBytesMax = 0), intervalMs).unref()
  }

  /**
   * Only a full GC frees a buffer that waited for a slow reader, and V8 lets those pile up. One is
   * due when the possible garbage is half of the room that remains before work waits or is refused.
   */
  private shouldReclaim(nowMs: number): boolean {
    const { sample, lastGc, chargedBytes, limitBytes, garbageBytes } = this
    const usage = Math.max((this.unchargedBytes + chargedBytes) / limitBytes, sample.heapUsage)
    const elapsedMs = nowMs - lastGc.atMs
    const pauseFactor = RECLAIM_PAUSE_FACTOR[usage >= USAGE_MARKS.reset ? 'urgent' : 'usual']
    const committed = usage + this.reservedBytes / limitBytes
    if (committed < USAGE_MARKS.slowDown || elapsedMs < lastGc.durationMs * pauseFactor)
      return false
    const room = USAGE_MARKS.refuse - committed
    if (room <= 0 && elapsedMs >= RECLAIM_INTERVAL_MS) return true
    return garbageBytes / limitBytes >= Math.max(RESERVED_FRACTION, room / 2)
  }
}

/** Returns the private memory, or the heap on the same scale if that is nearer to its limit. */
function getOwnBytes({ privateBytes, heapUsage, limitBytes }: MemorySample): number {
  return Math.max(privateBytes, heapUsage * limitBytes)
}
