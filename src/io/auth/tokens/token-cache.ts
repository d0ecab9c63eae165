import { hash } from 'node:crypto'
import { BoundedMap } from '#std/bounded-map.ts'
import type { Grant } from './grant.ts'

interface Entry {
  readonly grant: Grant
  readonly keysVersion: number
}

/**
 * An LRU cache of verified tokens, so that a client's next request costs a hash instead of a
 * signature check. It stores only hashes, never the tokens themselves.
 */
export class TokenCache {
  /** Cache entries by token hash, ordered from least to most recently used. */
  private readonly entries: BoundedMap<string, Entry>
  private newest: Entry | undefined

  constructor(entriesMax: number) {
    this.entries = new BoundedMap(entriesMax)
  }

  get size(): number {
    return this.entries.size
  }

  /** Returns the cached grant if the token was verified under this version of the keys. */
  get(tokenHash: string, keysVersion: number): Grant | undefined {
    const entry = this.entries.get(tokenHash)
    if (entry === undefined) return undefined
    if (entry.keysVersion !== keysVersion) return void this.entries.delete(tokenHash)
    if (entry !== this.newest) this.append(tokenHash, entry)
    return entry.grant
  }

  set(tokenHash: string, grant: Grant, keysVersion: number): void {
    this.append(tokenHash, { grant, keysVersion })
  }

  private append(tokenHash: string, entry: Entry): void {
    this.entries.delete(tokenHash)
    this.entries.set(tokenHash, entry)
    this.newest = entry
  }
}

/** Returns the cache key for a token. */
export function hashToken(token: string): string {
  return hash('sha256', token, 'base64')
}
