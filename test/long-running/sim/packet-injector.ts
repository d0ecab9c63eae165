import { randomBelow, type Random } from '#std/prng.ts'
import type { CheckerFactory } from './checker.ts'
import { UNKNOWN_PEER_PREFIX } from './checkers/packet-budget.ts'
import { pick } from './swarm.ts'
import type { Network } from './network.ts'

const CAPTURED_MAX = 40

interface CapturedPacket {
  readonly from: string
  readonly to: string
  readonly bytes: Uint8Array
}

/**
 * An attacker outside of the cluster who records packets. The attacker sends random, truncated and
 * damaged packets from own addresses, which are never proven, and replays recorded packets, also
 * with their original source address.
 */
export class PacketInjector {
  private readonly random: Random
  private readonly captured: CapturedPacket[] = []

  constructor(random: Random) {
    this.random = random
  }

  /** Records packets through the interface of a checker. */
  capture(): CheckerFactory {
    return () => ({
      name: 'packet capture',
      sent: (from, to, bytes) => {
        const slot = randomBelow(this.random, CAPTURED_MAX * 4)
        if (slot < CAPTURED_MAX) this.captured[slot] = { from, to, bytes }
      },
    })
  }

  inject(network: Network, victim: string): void {
    if (this.random() < 0.3) this.replay(network)
    else this.sendFromUnknownPeer(network, victim)
  }

  private replay(network: Network): void {
    const known = this.known()
    if (known.length === 0) return
    const { from, to, bytes } = pick(this.random, known)
    network.inject(from, to, bytes)
  }

  private sendFromUnknownPeer(network: Network, victim: string): void {
    const from = `${UNKNOWN_PEER_PREFIX}${1 + randomBelow(this.random, 3)}:9`
    const bytes = pick(this.random, [
      () => this.randomBytes(),
      () => this.truncated(),
      () => this.corrupted(),
      () => this.intact(),
    ])()
    network.inject(from, victim, bytes)
  }

  private randomBytes(): Uint8Array {
    const length = randomBelow(this.random, 200)
    return Uint8Array.from({ length }, () => randomBelow(this.random, 256))
  }

  private truncated(): Uint8Array {
    const whole = this.intact()
    return whole.slice(0, randomBelow(this.random, Math.max(1, whole.length)))
  }

  private corrupted(): Uint8Array {
    const corrupted = this.intact().slice()
    const position = randomBelow(this.random, Math.max(1, corrupted.length))
    if (corrupted.length > 0)
      corrupted[position] = (corrupted[position] as number) ^ (1 << randomBelow(this.random, 8))
    return corrupted
  }

  private intact(): Uint8Array {
    const known = this.known()
    return known.length === 0 ? this.randomBytes() : pick(this.random, known).bytes
  }

  private known(): readonly CapturedPacket[] {
    return this.captured.filter((packet) => packet !== undefined)
  }
}
