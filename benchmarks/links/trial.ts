import type { Row } from './rows.ts'

/** What carries the traffic over the link. The lists are commands. */
export type Contender =
  | { readonly kind: 'direct' }
  | { readonly kind: 'piko'; readonly node: readonly string[]; readonly agent: readonly string[] }
  | { readonly kind: 'frp'; readonly frps: string; readonly frpc: string }

/** One run of one contender in one row. */
export interface Trial {
  readonly row: Row
  readonly contender: Contender
  /** The compiled wire.c; it exists if the row has a link of packets. */
  readonly wireProgram: string
}

/** What a trial has measured. */
export interface Figures {
  /** Bytes per second of all transfers, after the ramp. */
  readonly rate?: number
  /** The same from the first request on. */
  readonly rateWithRamp?: number
  /** The median and the longest time of the small requests after the ramp. */
  readonly smallMs?: number
  readonly slowestMs?: number
  /** The peak resident memory. */
  readonly nodeBytes?: number
  readonly agentBytes?: number
  /** What went on after an outage. */
  readonly hasDownload?: boolean
  readonly hasSsh?: boolean
  /** From an interruption until new requests pass; Infinity if they never did. */
  readonly recoveryMs?: number
  /** The new requests that failed until then. */
  readonly failedCount?: number
  /** The largest share of the time that a thread has waited for a processor. */
  readonly waitedShare?: number
  /** The first thing that failed. */
  readonly failure?: string | undefined
}

/** Whether a row means anything for a contender. */
export function takesPart({ kind }: Contender, { table, isRelayed }: Row): boolean {
  if (kind === 'direct') return table !== 'memory' && table !== 'failover'
  return kind === 'piko' || isRelayed !== true
}
