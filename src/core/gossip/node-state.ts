import { assert } from '#std/assert.ts'
import { ENTRIES_PER_NODE_MAX } from './config.ts'
import type { Entry } from './entry.ts'

/** A node's changes in the version range `(fromVersion, toVersion]`, oldest first. */
export interface StateDelta {
  readonly fromVersion: number
  readonly toVersion: number
  /**
   * Tombstones up to this version have been garbage-collected. A receiver that is below this
   * version can apply the delta only if the delta is a full snapshot (`fromVersion` is 0).
   */
  readonly gcWatermark: number
  readonly entries: readonly Entry[]
}

/**
 * The versioned key-value state of one node, held either by the node itself or as a replica on a
 * peer.
 *
 *     log    [ a·1 ][ b·2 ][ a·3 ][ c·4 ][ b̶·5 ]      b̶: tombstone
 *               ✗      ✗                              ✗: superseded by a later entry
 *     keys   a → a·3    b → b̶·5    c → c·4
 *
 * Raising the GC watermark to 5 removes b's tombstone. A replica at version 2 would then never
 * learn that b was deleted, so that replica must be replaced by a snapshot.
 *
 * Invariant: a replica at version v holds every key whose latest change is at or before v.
 */
export class NodeState {
  private readonly keys = new Map<string, Entry>()
  private log: Entry[] = []
  private lastVersion = 0
  private gcVersion = 0
  private liveCount = 0

  get version(): number {
    return this.lastVersion
  }

  get gcWatermark(): number {
    return this.gcVersion
  }

  /** The number of keys, including tombstones. */
  get size(): number {
    return this.keys.size
  }

  /** The number of keys, excluding tombstones. */
  get liveSize(): number {
    return this.liveCount
  }

  get(key: string): string | undefined {
    const entry = this.keys.get(key)
    return entry === undefined || entry.deleted ? undefined : entry.value
  }

  /** Returns all entries, including tombstones, in no particular order. */
  entries(): Iterable<Entry> {
    return this.keys.values()
  }

  /** Sets a key of the local node. Returns undefined if the value is unchanged. */
  upsert(key: string, value: string): Entry | undefined {
    if (this.get(key) === value) return undefined
    return this.put({ key, value, version: this.lastVersion + 1, deleted: false })
  }

  /** Deletes a key of the local node. Returns undefined if the key does not exist. */
  delete(key: string): Entry | undefined {
    if (this.get(key) === undefined) return undefined
    return this.put({ key, value: '', version: this.lastVersion + 1, deleted: true })
  }

  /** Garbage-collects tombstones up to and including `version`. Does not change any version. */
  collectTombstones(version: number): void {
    assert(version <= this.lastVersion, 'the GC watermark must not exceed the current version')
    if (version <= this.gcVersion) return
    const start = this.indexAfter(this.gcVersion)
    this.gcVersion = version
    for (let i = start; i < this.log.length; i++) {
      const entry = this.log[i] as Entry
      if (entry.version > version) break
      if (entry.deleted && this.keys.get(entry.key) === entry) this.keys.delete(entry.key)
    }
    this.compactLogIfNeeded()
  }

  /** Yields the changes after `version`, oldest first. */
  *entriesAfter(version: number): Generator<Entry> {
    for (let i = this.indexAfter(version); i < this.log.length; i++) {
      const entry = this.log[i] as Entry
      if (this.keys.get(entry.key) === entry) yield entry
    }
  }

  /**
   * Applies a delta to a replica and returns the entries that changed. Ignores a delta that is
   * stale or would leave a version gap.
   */
  apply(delta: StateDelta): readonly Entry[] {
    if (delta.toVersion <= this.lastVersion || delta.fromVersion > this.lastVersion) return []
    if (this.lastVersion < delta.gcWatermark) return this.applySnapshot(delta)
    const changedEntries = this.applyEntries(delta)
    this.collectTombstones(Math.min(delta.gcWatermark, this.lastVersion))
    return changedEntries
  }

  private applyEntries(delta: StateDelta): Entry[] {
    const changedEntries: Entry[] = []
    for (const entry of delta.entries) {
      if (entry.version <= this.lastVersion) continue
      if (this.keys.size >= ENTRIES_PER_NODE_MAX && !this.keys.has(entry.key)) return changedEntries
      const oldValue = this.get(entry.key)
      this.put(entry)
      if (oldValue !== this.get(entry.key)) changedEntries.push(entry)
    }
    this.lastVersion = delta.toVersion
    return changedEntries
  }

  /** Replaces an outdated replica with a snapshot. Keys missing from the snapshot are deleted. */
  private applySnapshot(delta: StateDelta): readonly Entry[] {
    const isSnapshot = delta.fromVersion === 0 && delta.toVersion >= delta.gcWatermark
    if (!isSnapshot || delta.entries.length > ENTRIES_PER_NODE_MAX) return []
    const snapshotKeys = new Set(delta.entries.map((entry) => entry.key))
    const removedEntries = [...this.keys.values()].filter((entry) => !snapshotKeys.has(entry.key))
    for (const { key } of removedEntries) this.drop(key)
    const changedEntries: Entry[] = removedEntries
      .filter((entry) => !entry.deleted)
      .map(({ key, version }) => ({ key, value: '', version, deleted: true }))
    for (const entry of delta.entries) {
      const oldValue = this.get(entry.key)
      this.put(entry)
      if (oldValue !== this.get(entry.key)) changedEntries.push(entry)
    }
    this.lastVersion = delta.toVersion
    this.gcVersion = delta.gcWatermark
    this.rebuildLog()
    return changedEntries
  }

  private put(entry: Entry): Entry {
    const oldEntry = this.keys.get(entry.key)
    this.liveCount += Number(!entry.deleted) - Number(oldEntry !== undefined && !oldEntry.deleted)
    this.keys.set(entry.key, entry)
    this.log.push(entry)
    this.lastVersion = entry.version
    this.compactLogIfNeeded()
    return entry
  }

  private drop(key: string): void {
    const oldEntry = this.keys.get(key)
    if (oldEntry === undefined) return
    if (!oldEntry.deleted) this.liveCount -= 1
    this.keys.delete(key)
  }

  /**
   * Compacts the log once more than half of it is superseded, which keeps the cost per change
   * amortized constant.
   */
  private compactLogIfNeeded(): void {
    if (this.log.length > 2 * this.keys.size + 16) this.rebuildLog()
  }

  private rebuildLog(): void {
    this.log = [...this.keys.values()].sort((left, right) => left.version - right.version)
  }

  /** Returns the index of the first log entry with a version above `version`. */
  private indexAfter(version: number): number {
    let low = 0
    let high = this.log.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.log[middle] as Entry).version <= version) low = middle + 1
      else high = middle
    }
    return low
  }
}
