/** An object that is called about once per second to check its timeouts. */
export interface Tickable {
  tick(nowMs: number): void
}

const INTERVAL_MS = 1_000
/**
 * The number of slices that each second is divided into. Staggering the ticks avoids sending 10,000
 * keep-alives in one burst.
 */
const SLICE_COUNT = 10
/**
 * How many consecutively registered objects share a slice. Tunnels that opened together then ping
 * together, and the peer answers them in one wakeup.
 */
const RUN_LENGTH = 64

/**
 * A low-resolution timer shared by all tunnels in a process. It calls `tick` on each registered
 * object once per second, staggered in 100 ms slices. The timer runs only while objects are
 * registered, and does not keep the process alive.
 */
export class CoarseTimer {
  private readonly slices: readonly Set<Tickable>[] = Array.from(
    { length: SLICE_COUNT },
    () => new Set(),
  )
  private addedCount = 0
  private tickIndex = 0
  private size = 0
  private timer: NodeJS.Timeout | undefined

  /** Registers an object to be ticked. Returns a function that unregisters it. */
  add(tickable: Tickable): () => void {
    const sliceIndex = Math.floor(this.addedCount++ / RUN_LENGTH) % SLICE_COUNT
    const slice = this.slices[sliceIndex] as Set<Tickable>
    slice.add(tickable)
    this.size += 1
    this.timer ??= setInterval(() => this.tickSlice(), INTERVAL_MS / SLICE_COUNT).unref()
    return () => {
      if (slice.delete(tickable)) this.onRemoved()
    }
  }

  private tickSlice(): void {
    const nowMs = performance.now()
    for (const tickable of this.slices[this.tickIndex] as Set<Tickable>) tickable.tick(nowMs)
    this.tickIndex = (this.tickIndex + 1) % SLICE_COUNT
  }

  private onRemoved(): void {
    this.size -= 1
    if (this.size > 0) return
    clearInterval(this.timer)
    this.timer = undefined
  }
}
