import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * The most garbage that is left uncollected. With less, more of the next read fits in the
 * processor's cache. With more, fewer buffers that wait for a slow peer are there at two
 * collections in a row: V8 then takes them for old, and frees them only when it marks the whole
 * heap. For 32 responses of 1 MiB at once, 8 MiB costs a tenth less CPU time than 4 MiB, and as
 * much as 16 MiB.
 */
const COLLECT_EVERY_BYTES = 8 * 1024 * 1024

/**
 * V8 lets a heap that makes little garbage grow by a tenth before it marks it again, and counts the
 * buffers outside as growth. Those of a few transfers then keep it marking a small heap without
 * end, which doubles the CPU time. So a heap below this size may triple.
 */
const SMALL_HEAP_BYTES = 64 * 1024 * 1024
const SMALL_HEAP_GROWTH_PERCENT = 200

type Collect = (options: { type: 'minor' }) => void

/**
 * Collects the young generation by the bytes of socket buffers that became garbage. Each read of a
 * socket fills a new buffer outside of the JavaScript heap. The object that holds it is small, so
 * V8 sees no reason for a young collection; instead, it marks the whole heap whenever another 64
 * MiB were allocated outside. In a large transfer that takes a third to a half of the CPU time.
 */
export class YoungGenerationGc {
  private readonly collect: Collect | undefined
  private byteCount = 0

  /** Without `collect`, V8's own schedule stays. */
  constructor(collect?: Collect) {
    this.collect = collect
  }

  /**
   * Collects young buffers before they pile up. For programs only: it sets flags of V8, which a
   * library must not do.
   */
  static collected(): YoungGenerationGc {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as Collect
    let wasSmall = false
    return new YoungGenerationGc((options) => {
      collect(options)
      const isSmall = getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES
      if (isSmall === wasSmall) return
      wasSmall = isSmall
      // 0 leaves the growth to V8.
      setFlagsFromString(`--heap-growing-percent=${isSmall ? SMALL_HEAP_GROWTH_PERCENT : 0}`)
    })
  }

  /** A buffer of `byteCount` bytes was read or written and will be garbage soon. */
  add(byteCount: number): void {
    this.byteCount += byteCount
    if (this.byteCount < COLLECT_EVERY_BYTES) return
    this.byteCount = 0
    this.collect?.({ type: 'minor' })
  }
}
