import type { Logger } from '../log/logger.ts'
import type { KeySource } from './key-source.ts'

/** Another port or tenant whose tokens have the admin port's audience and issuer. */
export interface KeySharer {
  /** For the log: `upstream`, `tenant acme`. */
  readonly name: string
  readonly source: KeySource
  /** It uses the same key set, perhaps loaded at another time: all of its keys are shared. */
  readonly isSameSet: boolean
  /** Its keys never change, so they are compared once. */
  readonly isFixed?: boolean
}

/** The most keys on record: more than all ports and tenants have. */
const REMEMBERED_MAX = 400_000

/**
 * Finds the admin port's keys that other ports or tenants use, too. A key that was shared counts as
 * shared for the life of the process: tokens issued for the others may still be valid.
 */
export class KeySharing {
  private readonly admin: KeySource
  /** The sharers whose keys can change, by name. Each issuer of a port is one. */
  private readonly sharers = new Map<string, readonly KeySharer[]>()
  private readonly logger: Logger
  /** Fingerprints of the sharers' keys, present and past, the newest last. */
  private readonly fingerprints = new Set<string>()
  private isAllShared = false
  /** The sum of the versions of all sources at the last look; versions only grow. */
  private version = -1
  private warned = ''

  constructor(admin: KeySource, sharers: readonly KeySharer[], logger: Logger) {
    this.admin = admin
    this.logger = logger
    this.add(sharers)
  }

  add(sharers: readonly KeySharer[]): void {
    for (const sharer of sharers) {
      this.isAllShared ||= sharer.isSameSet
      if (sharer.isFixed === true) continue
      this.sharers.set(sharer.name, [...(this.sharers.get(sharer.name) ?? []), sharer])
    }
    this.compare(sharers)
  }

  /** A tenant is gone. Keys that it shared stay shared. */
  remove(name: string): void {
    const gone = this.sharers.get(name)
    if (gone === undefined) return
    this.compare(gone)
    this.sharers.delete(name)
    this.version = -1
  }

  /** Whether a token with this key may have been issued for another port or a tenant. */
  isShared(fingerprint: string): boolean {
    this.look()
    return this.isAllShared || this.fingerprints.has(fingerprint)
  }

  /** Compares the keys when any has changed, and warns of shared ones. */
  look(): void {
    let { version } = this.admin
    for (const named of this.sharers.values()) {
      for (const { source } of named) version += source.version
    }
    if (version === this.version) return
    this.version = version
    this.compare([...this.sharers.values()].flat())
  }

  private compare(sharers: readonly KeySharer[]): void {
    for (const { source } of sharers) {
      for (const { fingerprint } of source.keys) this.remember(fingerprint)
    }
    this.warn(sharers)
  }

  private remember(fingerprint: string): void {
    this.fingerprints.delete(fingerprint)
    this.fingerprints.add(fingerprint)
    if (this.fingerprints.size <= REMEMBERED_MAX) return
    for (const oldest of this.fingerprints) {
      const isOwn = this.admin.keys.some((key) => key.fingerprint === oldest)
      if (!isOwn) return void this.fingerprints.delete(oldest)
    }
  }

  private warn(sharers: readonly KeySharer[]): void {
    const own = new Set(this.admin.keys.map(({ fingerprint }) => fingerprint))
    const names = sharers
      .filter(
        ({ isSameSet, source }) =>
          isSameSet || source.keys.some(({ fingerprint }) => own.has(fingerprint)),
      )
      .map(({ name }) => name)
      .join(', ')
    if (names === '' || names === this.warned) return
    this.warned = names
    this.logger.warn('admin keys are shared; tokens need the claim piko.admin on the admin port', {
      'shared-with': names,
    })
  }
}
