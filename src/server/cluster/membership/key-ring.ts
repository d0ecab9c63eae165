import { hkdfSync } from 'node:crypto'
import type { ClusterConfig } from './settings.ts'

/** The keys that are derived from one secret. */
export interface ClusterKey {
  /**
   * An 8-byte key ID that identifies the secret on the wire without revealing it. The same on every
   * node.
   */
  readonly id: Buffer
  /** The AES-256-GCM key for datagrams. */
  readonly packetKey: Buffer
  /** The pre-shared key for TLS streams. */
  readonly streamKey: Buffer
}

const KEY_BYTES = 32
const ID_BYTES = 8

/**
 * The cluster's keys. A node sends with the keys of its current secret and accepts the keys of all
 * its secrets. The secret can therefore be rotated without downtime, as long as each step is rolled
 * out to all nodes before the next:
 *
 *     secret: old                         the starting point
 *     secret: old, previous: [new]        nodes accept the new secret
 *     secret: new, previous: [old]        nodes send with the new secret
 *     secret: new                         nodes no longer accept the old secret
 */
export class KeyRing {
  readonly currentKey: ClusterKey
  private readonly keysById: ReadonlyMap<string, ClusterKey>

  /** Builds the key ring from the configuration. Returns undefined if no secret is set. */
  static fromConfig(config: ClusterConfig): KeyRing | undefined {
    const [currentSecret, ...previousSecrets] = clusterSecrets(config)
    return currentSecret === undefined
      ? undefined
      : new KeyRing([currentSecret, ...previousSecrets])
  }

  /** The first secret is used for sending. */
  constructor([currentSecret, ...otherSecrets]: readonly [string, ...string[]]) {
    const keys = [currentSecret, ...otherSecrets].map(deriveKey)
    this.currentKey = keys[0] as ClusterKey
    this.keysById = new Map(keys.map((key) => [key.id.toString('hex'), key]))
  }

  /** Returns the hex-encoded key IDs, starting with the current key's. */
  listIds(): string[] {
    return [...this.keysById.keys()]
  }

  /** Returns the key with this ID, or undefined if this node does not have the matching secret. */
  find(id: Buffer): ClusterKey | undefined {
    return this.keysById.get(id.toString('hex'))
  }
}

/** Returns the current secret followed by the previous ones; empty if no secret is configured. */
export function clusterSecrets({ secret, previousSecrets }: ClusterConfig): string[] {
  return secret.isSet ? [secret, ...previousSecrets].map((text) => text.reveal()) : []
}

/**
 * Derives the keys with HKDF (RFC 5869). Each uses a different `info` string, so they are
 * independent.
 */
function deriveKey(secret: string): ClusterKey {
  const derive = (info: string, byteLength: number): Buffer =>
    Buffer.from(hkdfSync('sha256', secret, 'piko cluster secret', info, byteLength))
  return {
    id: derive('key id', ID_BYTES),
    packetKey: derive('gossip packets', KEY_BYTES),
    streamKey: derive('node streams', KEY_BYTES),
  }
}
