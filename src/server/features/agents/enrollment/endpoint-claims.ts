/**
 * Up to this many new patterns are inserted individually. Beyond that, the whole list is re-sorted.
 */
const SORTED_INSERTS_MAX = 128

/**
 * The endpoint patterns of all enrolled agents: IDs, or prefixes ending in `*`. Detects whether a
 * new pattern overlaps an existing one, meaning that some ID matches both.
 *
 * A broader existing pattern is found by looking up each prefix of the new pattern. A narrower one
 * is found by binary search. No check has to scan all patterns.
 */
export class EndpointClaims {
  /**
   * The number of agents that have each pattern. It can exceed 1 if both sides of a network
   * partition assigned the pattern.
   */
  private readonly counts = new Map<string, number>()
  /**
   * The patterns in sorted order, for binary search. Sorted lazily on the first search, so nodes
   * that never process enrollments never sort. May still contain deleted patterns; `counts` is
   * authoritative.
   */
  private sortedPatterns: string[] = []
  /** The patterns that were added since the last search. */
  private readonly unsortedPatterns = new Set<string>()

  add(pattern: string): void {
    this.counts.set(pattern, (this.counts.get(pattern) ?? 0) + 1)
    this.unsortedPatterns.add(pattern)
  }

  delete(pattern: string): void {
    const remainingCount = (this.counts.get(pattern) ?? 0) - 1
    if (remainingCount > 0) return void this.counts.set(pattern, remainingCount)
    this.counts.delete(pattern)
    this.unsortedPatterns.delete(pattern)
  }

  overlaps(pattern: string): boolean {
    const prefix = pattern.replace(/\*$/, '')
    for (let length = 0; length <= prefix.length; length++) {
      if (this.counts.has(`${prefix.slice(0, length)}*`)) return true
    }
    return prefix === pattern ? this.counts.has(pattern) : this.hasPrefix(prefix)
  }

  /**
   * Whether any pattern starts with `prefix`. Also purges the deleted patterns that it encounters.
   */
  private hasPrefix(prefix: string): boolean {
    this.sort()
    const index = this.lowerBound(prefix)
    for (;;) {
      const candidate = this.sortedPatterns[index]
      if (candidate?.startsWith(prefix) !== true) return false
      if (this.counts.has(candidate)) return true
      this.sortedPatterns.splice(index, 1)
    }
  }

  private sort(): void {
    if (this.unsortedPatterns.size > SORTED_INSERTS_MAX) {
      const remainingPatterns = this.sortedPatterns.filter(
        (existingPattern) =>
          this.counts.has(existingPattern) && !this.unsortedPatterns.has(existingPattern),
      )
      this.sortedPatterns = [...remainingPatterns, ...this.unsortedPatterns].sort()
    } else {
      for (const pattern of this.unsortedPatterns) {
        const index = this.lowerBound(pattern)
        if (this.sortedPatterns[index] !== pattern) this.sortedPatterns.splice(index, 0, pattern)
      }
    }
    this.unsortedPatterns.clear()
  }

  /** Returns the index of the first pattern that is not less than `text`. */
  private lowerBound(text: string): number {
    let [low, high] = [0, this.sortedPatterns.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.sortedPatterns[middle] as string) < text) low = middle + 1
      else high = middle
    }
    return low
  }
}
