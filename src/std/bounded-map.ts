/**
 * A `Map` of at most `sizeMax` entries: a new key beyond that drops the oldest one. As in any
 * `Map`, a key that is set again keeps its place. To make it the newest, delete it first.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  private readonly sizeMax: number
  /**
   * Its next key is the oldest. It is kept because V8 leaves a hole for each deleted entry, and a
   * new iterator would step over all holes for every key that is dropped.
   */
  private oldest: Iterator<Key> | undefined
  private deletedCount = 0

  constructor(sizeMax: number) {
    super()
    this.sizeMax = sizeMax
  }

  override set(key: Key, value: Value): this {
    super.set(key, value)
    if (this.size > this.sizeMax) this.delete((this.oldest ??= this.keys()).next().value as Key)
    return this
  }

  override delete(key: Key): boolean {
    if (!super.delete(key)) return false
    // An iterator that rests keeps alive every table that V8 has replaced since its last step.
    this.deletedCount = (this.deletedCount + 1) % this.sizeMax
    if (this.deletedCount === 0) this.oldest = undefined
    return true
  }

  override clear(): void {
    super.clear()
    this.oldest = undefined
  }
}

/** Remembers the last `sizeMax` different keys that were added. */
export class BoundedSet<Key> {
  private readonly map: BoundedMap<Key, true>

  constructor(sizeMax: number) {
    this.map = new BoundedMap(sizeMax)
  }

  has(key: Key): boolean {
    return this.map.has(key)
  }

  /** Returns whether the key is new. */
  add(key: Key): boolean {
    if (this.map.has(key)) return false
    this.map.set(key, true)
    return true
  }

  /** The oldest first. */
  values(): Iterable<Key> {
    return this.map.keys()
  }
}
