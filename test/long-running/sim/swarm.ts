import type { GossipConfig } from '#core/gossip/config.ts'
import type { Random } from '#std/prng.ts'
import { randomBelow } from '#std/prng.ts'
import type { LinkQuality } from './network.ts'

/** All faults. Each seed has about half of them, because too many at once hide each other. */
export const FAULTS = [
  'crash',
  'restart',
  'restart-with-clock-back',
  'leave',
  'pause',
  'long-pause',
  'clock-jump',
  'partition',
  'one-way',
  'loss',
  'duplication',
  'reordering',
  'packet-injection',
  'bursts',
  'large-cluster',
  'double',
] as const
export type Fault = (typeof FAULTS)[number]

/** The parameters of one seed. */
export interface Swarm {
  readonly faults: ReadonlySet<Fault>
  readonly ids: readonly string[]
  readonly config: Partial<GossipConfig>
  readonly quality: LinkQuality
  /** The mean time between two changes. */
  readonly stepMs: number
}

export function drawSwarm(random: Random): Swarm {
  const faults = new Set(
    FAULTS.filter((fault) => random() < (fault === 'large-cluster' ? 0.05 : 0.5)),
  )
  const share = (fault: Fault, most: number) => (faults.has(fault) ? random() * most : 0)
  return {
    faults,
    ids: drawIds(random, faults.has('large-cluster')),
    config: drawConfig(random),
    quality: {
      loss: share('loss', 0.4),
      duplication: share('duplication', 0.3),
      reordering: share('reordering', 0.3),
      latencyMs: pick(random, [0.2, 1, 20]),
      jitterMs: pick(random, [0, 1, 30]),
    },
    stepMs: pick(random, [60, 200, 600]),
  }
}

/** A large cluster has such long ids that its digest exceeds one packet. */
function drawIds(random: Random, isLargeCluster: boolean): string[] {
  const count = isLargeCluster ? 10 : 2 + randomBelow(random, 4)
  const suffix = isLargeCluster ? `-${'of-the-crowd'.repeat(9)}` : ''
  return Array.from({ length: count }, (_, index) => `n${index + 1}${suffix}`)
}

/** Short timeouts, so that nodes are forgotten within seconds. */
function drawConfig(random: Random): Partial<GossipConfig> {
  return {
    intervalMs: pick(random, [200, 300]),
    exchangesPerInterval: pick(random, [1, 2]),
    packetOverheadBytes: pick(random, [0, 40, 300]),
    packetsPerAnswerMax: pick(random, [1, 4]),
    syncVersionLagMin: pick(random, [10, 100, 2_000]),
    syncTimeoutMs: 1_000,
    unreachableAfterMinMs: 2_000,
    unreachableAfterMaxMs: 3_000,
    removeAfterMs: pick(random, [1_500, 4_000]),
    nodeTombstoneTtlMs: pick(random, [4_000, 60_000]),
    keyTombstoneTtlMs: pick(random, [300, 2_000]),
    rejoinIntervalMs: pick(random, [300, 1_000]),
  }
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[randomBelow(random, choices.length)] as T
}
