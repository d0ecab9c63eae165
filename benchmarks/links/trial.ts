import type { Row } from './rows.ts'

/**
 * The setup under test, which carries traffic over the link. `node` and `agent` are command lines.
 */
export type Contender =
  | { readonly kind: 'direct' }
  | { readonly kind: 'piko'; readonly node: readonly string[]; readonly agent: readonly string[] }
  | { readonly kind: 'frp'; readonly frps: string; readonly frpc: string }

/** A single run of one setup in one scenario. */
export interface Trial {
  readonly row: Row
  readonly contender: Contender
  /**
   * The path of the compiled wire.c. The file is only guaranteed to exist if the scenario uses a
   * packet-level link.
   */
  readonly wireProgram: string
}

/** The measurements from one trial. */
export interface TrialResult {
  /** Total throughput in bytes per second, excluding the ramp-up. */
  readonly rate?: number
  /** Total throughput in bytes per second, including the ramp-up. */
  readonly rateWithRamp?: number
  /** The median and maximum latency of the small requests, excluding the ramp-up. */
  readonly smallMs?: number
  readonly slowestMs?: number
  /** The peak RSS of the node and of the agent. */
  readonly nodeBytes?: number
  readonly agentBytes?: number
  /** Whether the download and the SSH session survived the outage. */
  readonly hasDownload?: boolean
  readonly hasSsh?: boolean
  /** The time from an interruption until new requests succeed, or Infinity if they never did. */
  readonly recoveryMs?: number
  /** The number of requests that failed before recovery. */
  readonly failedCount?: number
  /** The largest fraction of the time that any thread spent waiting for a CPU. */
  readonly waitedShare?: number
  /** Describes the first failure, if there was one. */
  readonly failure?: string | undefined
}

/** Returns whether a scenario applies to the given setup. */
export function isApplicable({ kind }: Contender, { table, isRelayed }: Row): boolean {
  if (kind === 'direct') return table !== 'memory' && table !== 'failover'
  return kind === 'piko' || isRelayed !== true
}
