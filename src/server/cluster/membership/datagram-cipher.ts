import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto'
import { BoundedMap } from '#std/bounded-map.ts'
import type { ClusterKey, KeyRing } from './key-ring.ts'

const ALGORITHM = 'aes-256-gcm'
const KEY_ID_BYTES = 8
const NONCE_BYTES = 12
const NONCE_PREFIX_BYTES = 6
const COUNTER_BYTES = NONCE_BYTES - NONCE_PREFIX_BYTES
const TAG_BYTES = 16

/**
 * The anti-replay window size. A datagram is rejected if its counter trails the highest counter
 * seen by at least this much.
 */
const WINDOW_SIZE = 1_024
/** The maximum number of senders with a replay window. Only authenticated senders get one. */
const SENDERS_MAX = 4_096

/** The bytes that encryption adds to a packet. */
export const ENCRYPTION_OVERHEAD_BYTES = KEY_ID_BYTES + NONCE_BYTES + TAG_BYTES

/**
 * Encrypts and authenticates datagrams with the cluster keys (AES-256-GCM, NIST SP 800-38D):
 *
 *      0        8                        20                      n-16      n
 *     ┌────────┬────────────┬───────────┬───────────────────────┬─────────┐
 *     │ key id │ process    │ counter   │ ciphertext            │ tag     │
 *     └────────┴────────────┴───────────┴───────────────────────┴─────────┘
 *               ╰─────── nonce ────────╯
 *
 * A nonce must never be reused with the same key, and all nodes share the key. Each process
 * therefore picks the first half of its nonces at random and uses a counter for the second half.
 *
 * The counter also provides replay protection: a receiver accepts each datagram at most once.
 * Counters are kept only in memory, so a captured datagram can be replayed after a restart. The
 * gossip core limits the impact with expiring address validation cookies
 * (`core/gossip/address-validator.ts`).
 *
 * A process also decrypts its own datagrams, because gossip uses them to detect addresses that loop
 * back to the local node.
 */
export class DatagramCipher {
  private readonly keys: KeyRing
  private readonly noncePrefix = randomBytes(NONCE_PREFIX_BYTES)
  /**
   * The replay window of each sending process. The least recently active sender is evicted first.
   */
  private readonly replayWindows = new BoundedMap<string, ReplayWindow>(SENDERS_MAX)
  private counter = 0
  /** The number of datagrams rejected as duplicates or as too old for the replay window. */
  replayCount = 0

  constructor(keys: KeyRing) {
    this.keys = keys
  }

  encrypt(packet: Uint8Array): Buffer {
    const { id, packetKey } = this.keys.currentKey
    const nonce = Buffer.alloc(NONCE_BYTES)
    this.noncePrefix.copy(nonce)
    nonce.writeUIntBE(this.counter, NONCE_PREFIX_BYTES, COUNTER_BYTES)
    this.counter += 1
    const cipher = createCipheriv(ALGORITHM, packetKey, nonce).setAAD(id)
    return Buffer.concat([id, nonce, cipher.update(packet), cipher.final(), cipher.getAuthTag()])
  }

  /**
   * Decrypts a datagram. Returns undefined if it is a replay, was tampered with, or uses an unknown
   * key.
   */
  decrypt(datagram: Buffer): Buffer | undefined {
    if (datagram.length < ENCRYPTION_OVERHEAD_BYTES) return undefined
    const id = datagram.subarray(0, KEY_ID_BYTES)
    const key = this.keys.find(id)
    if (key === undefined) return undefined
    const nonce = datagram.subarray(KEY_ID_BYTES, KEY_ID_BYTES + NONCE_BYTES)
    const sender = nonce.toString('latin1', 0, NONCE_PREFIX_BYTES)
    const counter = nonce.readUIntBE(NONCE_PREFIX_BYTES, COUNTER_BYTES)
    // Check for a replay before decrypting, so that replayed datagrams cost almost no CPU.
    if (this.replayWindows.get(sender)?.isFresh(counter) === false) {
      this.replayCount += 1
      return undefined
    }
    const packet = decrypt(datagram, key)
    // Record the counter only after authentication, or a forged datagram could block the real one.
    if (packet !== undefined) this.recordCounter(sender, counter)
    return packet
  }

  private recordCounter(sender: string, counter: number): void {
    const window = this.replayWindows.get(sender) ?? new ReplayWindow()
    window.accept(counter)
    this.replayWindows.delete(sender)
    this.replayWindows.set(sender, window)
  }
}

/**
 * Tracks which counters have been accepted from one sender, so that none is accepted twice. This is
 * the sliding anti-replay window of RFC 4303 §3.4.3:
 *
 *      too old: refused │ one bit each: seen or not │ new: accepted
 *     ──────────────────┼───────────────────────────┼──────────────▶ counter
 *               highest − WINDOW                 highest
 */
export class ReplayWindow {
  private highestCounter = -1
  /** A bitmap in which bit `counter % WINDOW_SIZE` is set if that counter was accepted. */
  private readonly seenBitmap = new Uint32Array(WINDOW_SIZE / 32)

  isFresh(counter: number): boolean {
    if (counter > this.highestCounter) return true
    return (
      counter > this.highestCounter - WINDOW_SIZE &&
      (this.getWord(counter) & getBitMask(counter)) === 0
    )
  }

  accept(counter: number): void {
    // Slide the window, clearing bits left over from the previous wraparound.
    if (counter - this.highestCounter >= WINDOW_SIZE) this.seenBitmap.fill(0)
    else
      for (let skippedCounter = this.highestCounter + 1; skippedCounter < counter; skippedCounter++)
        this.clearBit(skippedCounter)
    this.highestCounter = Math.max(this.highestCounter, counter)
    this.seenBitmap[getWordIndex(counter)] = this.getWord(counter) | getBitMask(counter)
  }

  private clearBit(counter: number): void {
    this.seenBitmap[getWordIndex(counter)] = this.getWord(counter) & ~getBitMask(counter)
  }

  private getWord(counter: number): number {
    return this.seenBitmap[getWordIndex(counter)] as number
  }
}

function getWordIndex(counter: number): number {
  return Math.floor((counter % WINDOW_SIZE) / 32)
}

function getBitMask(counter: number): number {
  return 1 << (counter % 32)
}

function decrypt(datagram: Buffer, { id, packetKey }: ClusterKey): Buffer | undefined {
  const nonce = datagram.subarray(KEY_ID_BYTES, KEY_ID_BYTES + NONCE_BYTES)
  const decipher = createDecipheriv(ALGORITHM, packetKey, nonce)
  decipher.setAAD(id).setAuthTag(datagram.subarray(-TAG_BYTES))
  const plaintext = decipher.update(datagram.subarray(KEY_ID_BYTES + NONCE_BYTES, -TAG_BYTES))
  try {
    return Buffer.concat([plaintext, decipher.final()])
  } catch {
    return undefined
  }
}
