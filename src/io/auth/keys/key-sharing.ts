import type { Logger } from '../../log/logger.ts'
import type { KeySource } from './key-source.ts'

/** Another port or tenant whose tokens have the same audience and issuer as the admin port's. */
export interface KeySharer {
  /** The name used in logs, e.g. `upstream` or `tenant acme`. */
  readonly name: string
  readonly source: KeySource
  /**
   * Whether this port or tenant uses the same key set as the admin port. If so, all admin keys
   * count as shared, even if the two copies were loaded at different times.
   */
  readonly isSameKeySet: boolean
  /**
   * Whether this port's or tenant's keys never change. They are then compared with the admin keys
   * only once.
   */
  readonly isFixed?: boolean
}

/**
 * Maximum number of key fingerprints kept. It exceeds the number of keys that all ports and tenants
 * can have at once.
 */
const FINGERPRINTS_MAX = 400_000

/**
 * Detects admin port keys that are also used by other ports or tenants. Once shared, a key counts
 * as shared for the life of the process, because tokens issued for those other uses may still be
 * valid.
 */
export class KeySharing {
  private readonly adminKeys: KeySource
  /** The ports and tenants whose keys can change, by name. A port has one entry per issuer. */
  private readonly sharers = new Map<string, readonly KeySharer[]>()
  private readonly logger: Logger
  /** Fingerprints of the current and past keys of the other ports and tenants, newest last. */
  private readonly fingerprints = new Set<string>()
  private areAllKeysShared = false
  /**
   * The sum of all key source versions at the last comparison. Versions only increase, so any key
   * change alters the sum.
   */
  private version = -1
  private lastWarnedNames = ''

  constructor(adminKeys: KeySource, sharers: readonly KeySharer[], logger: Logger) {
    this.adminKeys = adminKeys
    this.logger = logger
    this.add(sharers)
  }

  add(sharers: readonly KeySharer[]): void {
    for (const sharer of sharers) {
      this.areAllKeysShared ||= sharer.isSameKeySet
      if (sharer.isFixed === true) continue
      this.sharers.set(sharer.name, [...(this.sharers.get(sharer.name) ?? []), sharer])
    }
    this.compareWithAdminKeys(sharers)
  }

  /** Removes a deleted tenant. Keys that it shared remain marked as shared. */
  remove(name: string): void {
    const removedSharers = this.sharers.get(name)
    if (removedSharers === undefined) return
    this.compareWithAdminKeys(removedSharers)
    this.sharers.delete(name)
    this.version = -1
  }

  /** Whether a token with this key may have been issued for another port or a tenant. */
  isShared(fingerprint: string): boolean {
    this.update()
    return this.areAllKeysShared || this.fingerprints.has(fingerprint)
  }

  /**
   * If any keys have changed, compares the admin keys with all other keys again and warns about
   * shared ones.
   */
  update(): void {
    let { version } = this.adminKeys
    for (const group of this.sharers.values()) {
      for (const { source } of group) version += source.version
    }
    if (version === this.version) return
    this.version = version
    this.compareWithAdminKeys([...this.sharers.values()].flat())
  }

  private compareWithAdminKeys(sharers: readonly KeySharer[]): void {
    for (const { source } of sharers) {
      for (const { fingerprint } of source.keys) this.addFingerprint(fingerprint)
    }
    this.warn(sharers)
  }

  private addFingerprint(fingerprint: string): void {
    this.fingerprints.delete(fingerprint)
    this.fingerprints.add(fingerprint)
    if (this.fingerprints.size <= FINGERPRINTS_MAX) return
    for (const oldestFingerprint of this.fingerprints) {
      const isAdminKey = this.adminKeys.keys.some((key) => key.fingerprint === oldestFingerprint)
      if (!isAdminKey) return void this.fingerprints.delete(oldestFingerprint)
    }
  }

  private warn(sharers: readonly KeySharer[]): void {
    const adminFingerprints = new Set(this.adminKeys.keys.map(({ fingerprint }) => fingerprint))
    const names = sharers
      .filter(
        ({ isSameKeySet, source }) =>
          isSameKeySet || source.keys.some(({ fingerprint }) => adminFingerprints.has(fingerprint)),
      )
      .map(({ name }) => name)
      .join(', ')
    if (names === '' || names === this.lastWarnedNames) return
    this.lastWarnedNames = names
    this.logger.warn('admin keys are shared; tokens need the claim piko.admin on the admin port', {
      'shared-with': names,
    })
  }
}
