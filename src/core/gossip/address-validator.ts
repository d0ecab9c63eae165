import type { Random } from '#std/prng.ts'

/**
 * Issues stateless cookies, called proofs, that validate a datagram's source address. Only a host
 * that receives packets at an address can echo the proof issued for that address, so a spoofed
 * source address cannot be used for an amplification attack on a third host. Proofs expire, which
 * prevents replay.
 *
 * A proof is a keyed hash of the address and the epoch (SipHash-2-4, folded to 32 bits), so nothing
 * is stored per address. 0 means "no proof".
 *
 *     epoch      │     6     │     7     │     8     │
 *     issued in 6 ├──────── accepted ────┤
 */
export class AddressValidator {
  private readonly key: Uint32Array
  private readonly epochMs: number

  /** The hash key is generated from `random`, which must be unpredictable in production. */
  constructor(random: Random, epochMs: number) {
    this.key = Uint32Array.from({ length: 4 }, () => Math.floor(random() * 2 ** 32))
    this.epochMs = epochMs
  }

  issue(address: string, nowMs: number): number {
    return this.hash(address, this.epochAt(nowMs))
  }

  verify(address: string, echoedProof: number, nowMs: number): boolean {
    if (echoedProof === 0) return false
    const epoch = this.epochAt(nowMs)
    return (
      echoedProof === this.hash(address, epoch) || echoedProof === this.hash(address, epoch - 1)
    )
  }

  private epochAt(nowMs: number): number {
    return Math.floor(nowMs / this.epochMs)
  }

  private hash(address: string, epoch: number): number {
    const hash = new SipHash(this.key)
    hash.update(`${epoch} ${address}`)
    const digest = hash.finish()
    return digest === 0 ? 1 : digest
  }
}

/**
 * SipHash-2-4 (Aumasson and Bernstein, 2012) using 32-bit arithmetic. Words 2i and 2i + 1 of
 * `state` are the low and high halves of v_i.
 */
class SipHash {
  private readonly state: Uint32Array

  constructor(key: Uint32Array) {
    const [k0 = 0, k1 = 0, k2 = 0, k3 = 0] = key
    this.state = Uint32Array.of(
      k0 ^ 0x70736575,
      k1 ^ 0x736f6d65,
      k2 ^ 0x6e646f6d,
      k3 ^ 0x646f7261,
      k0 ^ 0x6e657261,
      k1 ^ 0x6c796765,
      k2 ^ 0x79746573,
      k3 ^ 0x74656462,
    )
  }

  /**
   * Hashes the UTF-16 code units of `text`, four per block, followed by a block with the length.
   */
  update(text: string): void {
    for (let i = 0; i < text.length; i += 4) {
      this.compressBlock(readCodeUnitPair(text, i), readCodeUnitPair(text, i + 2))
    }
    this.compressBlock(0, text.length)
  }

  finish(): number {
    const { state } = this
    state[4] = word(state, 4) ^ 0xff
    for (let i = 0; i < 4; i++) this.round()
    return state.reduce((digest, half) => digest ^ half, 0) >>> 0
  }

  private compressBlock(low: number, high: number): void {
    const { state } = this
    state[6] = word(state, 6) ^ low
    state[7] = word(state, 7) ^ high
    this.round()
    this.round()
    state[0] = word(state, 0) ^ low
    state[1] = word(state, 1) ^ high
  }

  private round(): void {
    this.mix(0, 2, 13)
    this.rotate(0, 32)
    this.mix(4, 6, 16)
    this.mix(0, 6, 21)
    this.mix(4, 2, 17)
    this.rotate(4, 32)
  }

  /** a += b; b = rotate(b, bits); b ^= a */
  private mix(a: number, b: number, bits: number): void {
    const { state } = this
    const low = word(state, a) + word(state, b)
    state[a + 1] = word(state, a + 1) + word(state, b + 1) + (low > 0xffffffff ? 1 : 0)
    state[a] = low
    this.rotate(b, bits)
    state[b] = word(state, b) ^ word(state, a)
    state[b + 1] = word(state, b + 1) ^ word(state, a + 1)
  }

  private rotate(wordIndex: number, bits: number): void {
    const { state } = this
    const low = word(state, wordIndex)
    const high = word(state, wordIndex + 1)
    const swapsHalves = bits === 32
    state[wordIndex] = swapsHalves ? high : (low << bits) | (high >>> (32 - bits))
    state[wordIndex + 1] = swapsHalves ? low : (high << bits) | (low >>> (32 - bits))
  }
}

function word(state: Uint32Array, index: number): number {
  return state[index] as number
}

function readCodeUnitPair(text: string, index: number): number {
  const firstUnit = index < text.length ? text.charCodeAt(index) : 0
  const secondUnit = index + 1 < text.length ? text.charCodeAt(index + 1) : 0
  return ((secondUnit << 16) | firstUnit) >>> 0
}
