/** An object whose deadlines may be checked up to a second late. */
export interface Ticking {
  tick(nowMs: number): void
}

const INTERVAL_MS = 1_000
/**
 * Members are spread over this many slices, so that 10,000 keep-alives are not sent in one burst.
 */
const SLICES = 20

/**
 * One shared timer for all tunnels in a process. Each member is ticked once per second, in its
 * assigned 50 ms slice. The timer runs only while it has members and does not keep the process
 * alive.
 */
export class CoarseTimer {
  private readonly slices: readonly Set<Ticking>[] = Array.from({ length: SLICES }, () => new Set())
  private nextSlice = 0
  private tickIndex = 0
  private size = 0
  private timer: NodeJS.Timeout | undefined

  /** Adds a member. Returns a function that removes it. */
  add(member: Ticking): () => void {
    const slice = this.slices[this.nextSlice] as Set<Ticking>
    this.nextSlice = (this.nextSlice + 1) % SLICES
    slice.add(member)
    this.size += 1
    this.timer ??= setInterval(() => this.tickSlice(), INTERVAL_MS / SLICES).unref()
    return () => {
      if (slice.delete(member)) this.onRemoved()
    }
  }

  private tickSlice(): void {
    const nowMs = performance.now()
    for (const member of this.slices[this.tickIndex] as Set<Ticking>) member.tick(nowMs)
    this.tickIndex = (this.tickIndex + 1) % SLICES
  }

  private onRemoved(): void {
    this.size -= 1
    if (this.size > 0) return
    clearInterval(this.timer)
    this.timer = undefined
  }
}
