import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * The amount of discarded buffer memory that triggers a minor GC. A lower value improves CPU cache
 * locality. A higher value means that fewer buffers queued for a slow peer are promoted to the old
 * generation, where only a full GC frees them. With 32 concurrent 1 MiB responses, 8 MiB uses 10 %
 * less CPU time than 4 MiB, and the same as 16 MiB.
 */
const COLLECT_EVERY_BYTES = 8 * 1024 * 1024

/**
 * Heaps below this size may triple between full GCs. By default, V8 lets a heap with a low
 * allocation rate grow by only 10 %, and counts external buffers as growth. A few transfers then
 * cause continuous marking, which doubles CPU time.
 */
const SMALL_HEAP_BYTES = 64 * 1024 * 1024
const SMALL_HEAP_GROWTH_PERCENT = 200

/** A burst of traffic has at least this many minor GCs, and ends with a pause this long. */
const BURST = { collectionsMin: 16, pauseMs: 2_000 } as const

/** Compacts the heap and returns its free pages to the OS. Node 20 runs a minor GC instead. */
const COMPACTING_GC = { type: 'major', execution: 'sync', flavor: 'last-resort' } as const

type GcFunction = (options?: { type: 'minor' } | typeof COMPACTING_GC) => void

/**
 * Triggers minor GCs based on how many bytes of socket buffers have become garbage. Each socket
 * read allocates a buffer outside the JavaScript heap. Its wrapper object is small, so V8 sees no
 * need for a minor GC and instead runs a full one for every 64 MiB of external memory. During a
 * large transfer, that takes a third to a half of the CPU time.
 */
export class YoungGenerationGc {
  private readonly collect: GcFunction | undefined
  private readonly intervalBytes: number
  private byteCount = 0
  private burst: { collectionCount: number; readonly timer: NodeJS.Timeout } | undefined

  /**
   * `collect` triggers a GC. Without it, the instance is a no-op and V8 schedules collections as
   * usual.
   */
  constructor(collect?: GcFunction, intervalBytes = COLLECT_EVERY_BYTES) {
    this.intervalBytes = intervalBytes
    this.collect = collect
  }

  /**
   * Creates an instance that actually triggers collections. For executables only: it sets V8 flags,
   * which a library must not do.
   */
  static enable({
    intervalBytes = COLLECT_EVERY_BYTES,
    growthPercent = SMALL_HEAP_GROWTH_PERCENT,
  } = {}): YoungGenerationGc {
    setFlagsFromString('--expose-gc')
    // After many long requests, V8 would allocate the objects of all later ones in the old
    // generation, which makes each about half as costly again.
    setFlagsFromString('--no-allocation-site-pretenuring')
    const collect = runInNewContext('gc') as GcFunction
    let wasHeapSmall = false
    return new YoungGenerationGc((options) => {
      // On Node 20, any argument makes the collection a minor one.
      if (options === undefined) collect()
      else collect(options)
      const isHeapSmall = getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES
      if (isHeapSmall === wasHeapSmall) return
      wasHeapSmall = isHeapSmall
      // 0 restores V8's default heap growth.
      setFlagsFromString(`--heap-growing-percent=${isHeapSmall ? growthPercent : 0}`)
    }, intervalBytes)
  }

  /** Runs a full GC. V8 frees buffers in the background, and the next GC waits for that. */
  collectAll(): void {
    this.collect?.()
    this.collect?.({ type: 'minor' })
  }

  /** Shrinks the heap after each burst of traffic, which returns memory to a small device. */
  collectAfterBursts(): this {
    const onPause = (): void => {
      if (burst.collectionCount >= BURST.collectionsMin) this.collect?.(COMPACTING_GC)
      burst.collectionCount = 0
    }
    const burst = { collectionCount: 0, timer: setTimeout(onPause, BURST.pauseMs).unref() }
    this.burst = burst
    return this
  }

  /** Records a buffer of `byteCount` bytes that was read or written and will soon be garbage. */
  add(byteCount: number): void {
    this.byteCount += byteCount
    if (this.byteCount < this.intervalBytes) return
    this.byteCount = 0
    this.collect?.({ type: 'minor' })
    if (this.burst === undefined) return
    this.burst.collectionCount += 1
    this.burst.timer.refresh()
  }
}
