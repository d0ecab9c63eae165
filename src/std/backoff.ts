import type { Random } from './prng.ts'

interface Growth {
  readonly minMs: number
  readonly maxMs?: number
  readonly factor?: number
}

export interface BackoffOptions {
  readonly minMs: number
  readonly maxMs: number
  /**
   * Share of the delay that is added at random, so that clients do not reconnect all at once: 0 to
   * 1.
   */
  readonly jitter: number
}

/**
 * The delays of the Go Piko's clients, except for the maximum, which is 15 s there: a
 * listener must reconnect within 10 s of its nodes' return.
 */
export const RECONNECT_BACKOFF: BackoffOptions = { minMs: 100, maxMs: 8_000, jitter: 0.1 }

/** The delay after so many earlier failures: `minMs`, times `factor` for each, `maxMs` at most. */
export function growingMs(
  failures: number,
  { minMs, maxMs = Infinity, factor = 2 }: Growth,
): number {
  return Math.min(maxMs, minMs * factor ** failures)
}

/** Growing delays between attempts: min, ×2, ×2, … up to max, each with jitter on top. */
export class Backoff {
  private readonly options: BackoffOptions
  private readonly random: Random
  private attempts = 0

  constructor(options: BackoffOptions, random: Random) {
    this.options = options
    this.random = random
  }

  /** The delay before the next attempt, in milliseconds. */
  nextMs(): number {
    const delayMs = growingMs(this.attempts, this.options)
    this.attempts += 1
    return Math.round(delayMs * (1 + this.options.jitter * this.random()))
  }

  /** After a success: the next failure starts from the smallest delay again. */
  reset(): void {
    this.attempts = 0
  }
}
