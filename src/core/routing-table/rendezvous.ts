/**
 * Computes a target's score for weighted rendezvous hashing. Every node maps a key to the same
 * target without coordination, and removing a target remaps only that target's keys.
 *
 *     score(key, target) = −weight / ln(u)      u in (0, 1): a hash of key and target
 *
 * The target with the highest score gets the key. Passing a random `unitValue` instead of the hash
 * gives weighted random selection.
 */
export function computeScore(unitValue: number, weight: number): number {
  return -weight / Math.log(unitValue)
}

const UINT32_RANGE = 2 ** 32

/** Maps a pair of hashes to a uniformly distributed number in (0, 1). */
export function hashToUnitInterval(keyHash: number, targetHash: number): number {
  return ((mix(keyHash ^ Math.imul(targetHash, 0x9e3779b1)) >>> 0) + 0.5) / UINT32_RANGE
}

/** Returns a 32-bit hash of a string: FNV-1a followed by the MurmurHash3 finalizer. */
export function hashString(text: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  }
  return mix(hash)
}

function mix(value: number): number {
  let hash = value
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return hash ^ (hash >>> 16)
}
