/**
 * A `Map` with at most `sizeMax` entries, which evicts the oldest key when full (FIFO). As in any
 * `Map`, setting an existing key keeps its position; delete it first to make it the newest.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  private readonly sizeMax: number
  /**
   * An iterator positioned at the oldest key. It is reused because V8 leaves a hole for each
   * deleted entry, and a new iterator would have to skip all holes on every eviction.
   */
  private evictionIterator: Iterator<Key> | undefined
  private deletedCount = 0

  constructor(sizeMax: number) {
    super()
    this.sizeMax = sizeMax
  }

  override set(key: Key, value: Value): this {
    super.set(key, value)
    if (this.size > this.sizeMax)
      this.delete((this.evictionIterator ??= this.keys()).next().value as Key)
    return this
  }

  override delete(key: Key): boolean {
    if (!super.delete(key)) return false
    // Drop the iterator periodically. Until an iterator advances, it keeps the Map's old hash
    // tables from being garbage-collected.
    this.deletedCount = (this.deletedCount + 1) % this.sizeMax
    if (this.deletedCount === 0) this.evictionIterator = undefined
    return true
  }

  override clear(): void {
    super.clear()
    this.evictionIterator = undefined
  }
}

/** A set of the `sizeMax` most recently added distinct keys. */
export class BoundedSet<Key> {
  private readonly map: BoundedMap<Key, true>

  constructor(sizeMax: number) {
    this.map = new BoundedMap(sizeMax)
  }

  has(key: Key): boolean {
    return this.map.has(key)
  }

  /** Adds a key. Returns false if it was already in the set. */
  add(key: Key): boolean {
    if (this.map.has(key)) return false
    this.map.set(key, true)
    return true
  }

  /** Returns the keys, oldest first. */
  values(): Iterable<Key> {
    return this.map.keys()
  }
}
