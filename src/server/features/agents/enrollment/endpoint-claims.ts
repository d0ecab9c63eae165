/** More additions than this are sorted in at once. */
const INSERTS_MAX = 128

/**
 * The patterns of endpoints that agents hold: ids, or beginnings of them that end in `*`. Two
 * patterns overlap when some id matches both. A question costs one search, however many there are.
 */
export class EndpointClaims {
  /** More than 1 after the sides of a partition have given away the same. */
  private readonly counts = new Map<string, number>()
  /** May have patterns that were deleted. Only questions sort, and only one node asks. */
  private sorted: string[] = []
  private readonly unsorted = new Set<string>()

  add(pattern: string): void {
    this.counts.set(pattern, (this.counts.get(pattern) ?? 0) + 1)
    this.unsorted.add(pattern)
  }

  delete(pattern: string): void {
    const left = (this.counts.get(pattern) ?? 0) - 1
    if (left > 0) return void this.counts.set(pattern, left)
    this.counts.delete(pattern)
    this.unsorted.delete(pattern)
  }

  overlaps(pattern: string): boolean {
    const stem = pattern.replace(/\*$/, '')
    for (let length = 0; length <= stem.length; length++) {
      if (this.counts.has(`${stem.slice(0, length)}*`)) return true
    }
    return stem === pattern ? this.counts.has(pattern) : this.hasBeginning(stem)
  }

  private hasBeginning(stem: string): boolean {
    this.sort()
    const at = this.positionOf(stem)
    for (;;) {
      const found = this.sorted[at]
      if (found?.startsWith(stem) !== true) return false
      if (this.counts.has(found)) return true
      this.sorted.splice(at, 1)
    }
  }

  private sort(): void {
    if (this.unsorted.size > INSERTS_MAX) {
      const kept = this.sorted.filter((one) => this.counts.has(one) && !this.unsorted.has(one))
      this.sorted = [...kept, ...this.unsorted].sort()
    } else {
      for (const pattern of this.unsorted) {
        const at = this.positionOf(pattern)
        if (this.sorted[at] !== pattern) this.sorted.splice(at, 0, pattern)
      }
    }
    this.unsorted.clear()
  }

  /** The index of the first pattern that is not less than `text`. */
  private positionOf(text: string): number {
    let [low, high] = [0, this.sorted.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.sorted[middle] as string) < text) low = middle + 1
      else high = middle
    }
    return low
  }
}
