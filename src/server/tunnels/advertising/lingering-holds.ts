/**
 * Keeps things for a while after their last user has gone. A key can have several holds, and each
 * one ends `lingerMs` after its release.
 */
export class LingeringHolds<Key> {
  /** The number of holds that have not ended. */
  size = 0
  private readonly lingerMs: number
  /** The functions that end each key's holds. */
  private readonly holdsByKey = new Map<Key, Set<() => void>>()

  constructor(lingerMs: number) {
    this.lingerMs = lingerMs
  }

  has(key: Key): boolean {
    return this.holdsByKey.has(key)
  }

  /** Adds a hold, and returns the function that releases it. `onEnded` is called once. */
  add(key: Key, onEnded: (wasLast: boolean) => void): () => void {
    const holds = this.holdsByKey.get(key) ?? new Set()
    let timer: NodeJS.Timeout | undefined
    const end = (): void => {
      if (!holds.delete(end)) return
      clearTimeout(timer)
      this.size -= 1
      if (holds.size === 0) this.holdsByKey.delete(key)
      onEnded(holds.size === 0)
    }
    this.holdsByKey.set(key, holds.add(end))
    this.size += 1
    return () => {
      timer ??= setTimeout(end, this.lingerMs).unref()
    }
  }

  /** Ends all of a key's holds now. */
  end(key: Key): void {
    for (const end of this.holdsByKey.get(key) ?? []) end()
  }
}
