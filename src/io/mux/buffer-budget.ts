import { INITIAL_WINDOW_BYTES } from '#core/yamux/frame.ts'
import { clientNetwork } from '#std/client-network.ts'
import {
  selectEvictions,
  selectLargest,
  WINDOW_GROWTH_FRACTION,
  type ReceiveBudget,
  type BufferHolder,
  type BufferHolderSet,
  groupByClient,
  type MemoryPressure,
} from '#std/receive-budget.ts'
import { BUFFER_FRACTION, getMemoryLimit } from '../memory/memory-limit.ts'
import { ProcessMemory, SAMPLE_INTERVAL_MS, USAGE_MARKS } from '../memory/process-memory.ts'
import { ResponseMemory } from '../memory/response-memory.ts'

/** The fractions of the budget at which each step begins. */
const MARKS = { moderate: 1 / 4, high: 3 / 8, throttle: 1 / 2, refuse: 3 / 4 } as const

/** A client that holds more than this fraction of the budget is a heavy client. */
const CLIENT_QUOTA_FRACTION = 1 / 4

/** Buffers keep at least this fraction of the memory limit, however little memory is left. */
const LIMIT_FRACTION_MIN = 1 / 32

/** How long the set of heavy clients is cached, since computing it visits every stream. */
export const THROTTLE_CACHE_MS = 100

/** A body up to this size is a small request or response. Full buffers never refuse it. */
export const SMALL_BODY_BYTES = 64 * 1024

export function isSmallBody(byteCount = Infinity): boolean {
  return byteCount <= SMALL_BODY_BYTES
}

/** Roughly how long a new transfer takes to fill its first window. */
const FIRST_WINDOW_MS = 500

/** Full first windows are a burst's worst case, so they only have to stay short of the resets. */
const BURST_FRACTION = 15 / 16

/** While transfers are refused, a stream that has not moved for this long gives up its buffer. */
export const STALLED_MS = 120_000

/**
 * A process's memory budget for the bytes that wait for a reader, in either direction:
 *
 *     0 ──────── ¼ ──────────────── ½ ────────────────── ¾ ─────────────── bytesMax
 *                │ the windows of   │ heavy clients      │ new transfers   │ the largest client's
 *                │ slow readers     │ are throttled      │ are refused     │ streams are reset
 *                │ shrink
 *
 * Other clients are judged as if the heavy clients held nothing. One client can therefore neither
 * slow down nor lock out the others, and its streams are reset when they need the room.
 *
 * Agents and forwards set no size, so they refuse and reset only when their measured memory is
 * full. There, one client can fill the memory for all.
 *
 * This class only decides. A resumable stream throttles its client by retaining less for a replay.
 */
export class BufferBudget implements ReceiveBudget, BufferHolderSet {
  readonly memory: ProcessMemory
  readonly responses: ResponseMemory
  private readonly size: number | ((limitBytes: number) => number) | undefined
  /** Not a Set, because requests add and remove members. See SlotSet. */
  private readonly holderSets: BufferHolderSet[] = []
  private usedBytes = 0
  private windowGrowthBytes = 0
  private heavy = { clients: new Set<string>(), bufferedBytes: 0, atMs: Number.NEGATIVE_INFINITY }
  /** The first windows of recently admitted transfers. The sum decays over FIRST_WINDOW_MS. */
  private expected = { byteCount: 0, atMs: 0 }
  private stallCheckAtMs = 0
  private isEvictionScheduled = false
  private memoryCheckTimer: NodeJS.Timeout | undefined

  /**
   * `size` is a number of bytes, or derives it from the memory limit, which can change. Without it,
   * a quarter of the memory paces the streams, and only the measured memory refuses or resets them.
   */
  constructor(size?: BufferBudget['size'], memory = new ProcessMemory(getMemoryLimit())) {
    this.size = size
    this.memory = memory
    this.responses = new ResponseMemory(memory)
  }

  /** The configured size, or less if the rest of the process has taken the memory. */
  get bytesMax(): number {
    return Math.min(this.configuredBytesMax, this.availableBytes)
  }

  get bufferedBytes(): number {
    return this.usedBytes
  }

  /** Whether sockets should read and write in small pieces, which costs CPU but saves memory. */
  get shouldEconomize(): boolean {
    if (this.memory.hasReached('slowDown')) return true
    return this.usedBytes > 0 && this.usedBytes > this.bytesMax * MARKS.moderate
  }

  register(holderSet: BufferHolderSet): void {
    holderSet.budgetSlot ??= this.holderSets.push(holderSet) - 1
  }

  unregister(holderSet: BufferHolderSet): void {
    const { budgetSlot } = holderSet
    if (budgetSlot === undefined) return
    const last = this.holderSets.pop() as BufferHolderSet
    if (last !== holderSet) this.holderSets[budgetSlot] = last
    last.budgetSlot = budgetSlot
    holderSet.budgetSlot = undefined
  }

  adjustBufferedBytes(byteCount: number, nowMs: number): void {
    if (this.charge(byteCount)) this.evictExcess(nowMs)
  }

  adjustQueuedBytes(byteCount: number): void {
    if (!this.charge(byteCount) || this.isEvictionScheduled) return
    this.isEvictionScheduled = true
    queueMicrotask(() => {
      this.isEvictionScheduled = false
      this.evictExcess(performance.now())
    })
  }

  adjustStreamCount(change: number): void {
    this.memory.adjustCount('stream', change)
  }

  /**
   * Charges buffered bytes that belong to no session to the budget. Returns a function that
   * releases them, which must be called once.
   */
  reserve(holder: BufferHolder): () => void {
    const { bufferedBytes, lastProgressAtMs } = holder
    const holderSet = { bufferedBytes, holders: () => [holder] }
    this.register(holderSet)
    this.adjustBufferedBytes(bufferedBytes, lastProgressAtMs)
    return () => {
      this.unregister(holderSet)
      this.adjustBufferedBytes(-bufferedBytes, lastProgressAtMs)
    }
  }

  grow(byteCount: number): boolean {
    const fitsBudget =
      this.usedBytes + this.windowGrowthBytes + byteCount <= this.bytesMax * WINDOW_GROWTH_FRACTION
    if (byteCount > 0 && !fitsBudget) return false
    this.windowGrowthBytes += byteCount
    return true
  }

  getPressure(client: string): MemoryPressure {
    const usage = this.getUsage(client)
    if (usage <= MARKS.moderate) return 'none'
    return usage <= MARKS.high ? 'moderate' : 'high'
  }

  /** Returns true if the client has buffered more than its share and must be throttled. */
  isThrottled(client: string): boolean {
    return this.usedBytes > this.bytesMax * MARKS.throttle && this.isHeavy(client)
  }

  /**
   * Decides whether a request or response may start. A body of unknown length is usually small, so
   * full buffers do not refuse it. `windowBytes` is how much of it can arrive at once.
   */
  admitBody(client: string, byteCount: number | undefined, windowBytes = byteCount): boolean {
    if (byteCount === undefined) return this.memory.admitsTransfer()
    if (isSmallBody(byteCount)) return this.memory.admitsSmallRequest()
    return this.admitTransfer(client, windowBytes)
  }

  /** Only the response shows that a request is a download. Refusing a GET that late is harmless. */
  admitResponse(
    client: string,
    { method, byteCount }: { readonly method: string; readonly byteCount: number | undefined },
    windowBytes?: number,
  ): boolean {
    return (
      method !== 'GET' || isSmallBody(byteCount) || this.admitBody(client, byteCount, windowBytes)
    )
  }

  /**
   * Decides whether a transfer may start: a body above SMALL_BODY_BYTES, or a long-lived
   * connection. Its peer can fill the first window at once, so there must be room for that.
   */
  admitTransfer(client: string, byteCount = Infinity): boolean {
    const isAdmitted = this.memory.admitsTransfer() && this.expectFirstWindow(client, byteCount)
    if (!isAdmitted) queueMicrotask(() => this.evictStalled())
    return isAdmitted
  }

  *holders(): Generator<BufferHolder> {
    for (const holderSet of this.holderSets)
      if (holderSet.bufferedBytes > 0) yield* holderSet.holders()
  }

  private get configuredBytesMax(): number {
    const { size, memory } = this
    if (size === undefined) return Math.floor(memory.limitBytes * BUFFER_FRACTION)
    return typeof size === 'number' ? size : size(memory.limitBytes)
  }

  /** The size that refusals and resets enforce. The SDK measures nothing, so it always has one. */
  private get hardBytesMax(): number {
    const isSoft = this.size === undefined && this.memory.runtime !== undefined
    return isSoft ? Infinity : this.configuredBytesMax
  }

  /** How much could be buffered before the memory is full. */
  private get availableBytes(): number {
    const { usage, limitBytes } = this.memory
    // A buffered byte takes about two bytes of memory, with its copies and garbage.
    const freeBytes = ((USAGE_MARKS.reset - usage) * limitBytes) / 2
    return Math.max(this.usedBytes + freeBytes, limitBytes * LIMIT_FRACTION_MIN)
  }

  /** Returns true if the charge has exceeded the budget. */
  private charge(byteCount: number): boolean {
    this.usedBytes += byteCount
    this.memory.adjustBytes(byteCount)
    if (byteCount <= 0) return false
    this.memoryCheckTimer ??= setTimeout(this.checkMemory, SAMPLE_INTERVAL_MS.min).unref()
    return this.usedBytes > this.hardBytesMax
  }

  /**
   * Resets streams while the memory is nearly full. It runs on a timer while anything is buffered,
   * because a stalled stream's socket fills up without any further charge.
   */
  private readonly checkMemory = (): void => {
    const excessBytes = this.memory.takeExcessBytes()
    const { socketBytes, limitBytes } = this.memory
    const heldBytes = this.usedBytes + socketBytes
    const freedBytes = Math.min(excessBytes, heldBytes - limitBytes * LIMIT_FRACTION_MIN)
    if (freedBytes > 0) {
      // The kernel reports only a total, so the streams that wait for a reader share it equally.
      const holders = [...this.holders()].filter(({ bufferedBytes }) => bufferedBytes > 0)
      const weighted = holders.map((holder): BufferHolder => ({
        client: holder.client,
        lastProgressAtMs: holder.lastProgressAtMs,
        bufferedBytes: holder.bufferedBytes + socketBytes / holders.length,
        evict: (limit) => holder.evict(limit),
      }))
      for (const holder of selectLargest(weighted, freedBytes, performance.now()))
        holder.evict('budget')
    }
    this.memoryCheckTimer = this.usedBytes > 0 ? this.memoryCheckTimer?.refresh() : undefined
  }

  /** Returns false if the window does not fit. Fast readers leave no backlog, so theirs all fit. */
  private expectFirstWindow(client: string, byteCount: number): boolean {
    const usage = this.getUsage(client)
    if (usage <= MARKS.moderate) return true
    const nowMs = performance.now()
    const expectedBytes =
      this.expected.byteCount * Math.exp((this.expected.atMs - nowMs) / FIRST_WINDOW_MS)
    const usedBytes = usage * this.bytesMax
    const burstBytesMax = Math.min(this.hardBytesMax * BURST_FRACTION, this.availableBytes)
    if (usedBytes > this.hardBytesMax * MARKS.refuse) return false
    if (usedBytes + expectedBytes > burstBytesMax) return false
    this.expected = {
      byteCount: expectedBytes + Math.min(byteCount, INITIAL_WINDOW_BYTES),
      atMs: nowMs,
    }
    return true
  }

  /** Returns the used fraction of the budget, as it applies to a client. */
  private getUsage(client: string): number {
    const { usedBytes, bytesMax } = this
    const seesAll = usedBytes <= bytesMax * MARKS.moderate || client === '' || this.isHeavy(client)
    return (seesAll ? usedBytes : usedBytes - this.heavy.bufferedBytes) / bytesMax
  }

  private isHeavy(client: string): boolean {
    const nowMs = performance.now()
    if (nowMs - this.heavy.atMs >= THROTTLE_CACHE_MS) {
      const quotaBytes = this.bytesMax * CLIENT_QUOTA_FRACTION
      this.heavy = { clients: new Set(), bufferedBytes: 0, atMs: nowMs }
      for (const [name, { bufferedBytes }] of groupByClient(this.holders())) {
        if (bufferedBytes <= quotaBytes) continue
        this.heavy.clients.add(name)
        this.heavy.bufferedBytes += bufferedBytes
      }
    }
    return this.heavy.clients.has(clientNetwork(client))
  }

  private evictExcess(nowMs: number): void {
    const bytesMax = this.hardBytesMax
    if (this.usedBytes <= bytesMax) return
    for (const holder of selectEvictions(this, bytesMax, nowMs)) holder.evict('budget')
  }

  /** Connections have no write timeout, so stalled ones could keep new transfers out forever. */
  private evictStalled(): void {
    const nowMs = performance.now()
    if (nowMs - this.stallCheckAtMs < 1_000) return
    this.stallCheckAtMs = nowMs
    const stalled = [...this.holders()].filter(
      ({ bufferedBytes, lastProgressAtMs }) =>
        bufferedBytes > 0 && nowMs - lastProgressAtMs >= STALLED_MS,
    )
    for (const holder of stalled)
      if (this.getUsage(holder.client) > MARKS.throttle || this.memory.hasReached('refuse'))
        holder.evict('budget')
  }
}
