/** How often a worker is asked for a sign of life, and its silence is looked at. */
export const PING_MS = 500

/** A worker that could have run for so long and has sent nothing is frozen. */
const FROZEN_MS = 8_000

/** The same before its first message: it reads the program from a disk that may be slow. */
const FROZEN_AT_START_MS = 60_000

/**
 * Decides when a worker is frozen. Only time in which it could have responded counts: not the time
 * that it waited for a core, nor the time in which the watching process stood still itself.
 */
export class WorkerSilence {
  private limitMs = FROZEN_AT_START_MS
  private silentMs = 0
  private lookedMs: number
  /** Undefined until the second look after a message. */
  private firstQueuedMs: number | undefined
  private wasHeard = false

  constructor(nowMs: number) {
    this.lookedMs = nowMs
  }

  /** The worker sent a message. */
  heard(): void {
    this.wasHeard = true
    this.limitMs = FROZEN_MS
  }

  /** Called every PING_MS. `queuedMs`: how long the worker has waited for a core, in all. */
  isFrozen(nowMs: number, queuedMs: () => number): boolean {
    const passedMs = Math.min(nowMs - this.lookedMs, 2 * PING_MS)
    this.lookedMs = nowMs
    if (this.wasHeard) {
      this.wasHeard = false
      this.silentMs = 0
      this.firstQueuedMs = undefined
      return false
    }
    this.silentMs += passedMs
    const queued = queuedMs()
    this.firstQueuedMs ??= queued
    return this.silentMs - (queued - this.firstQueuedMs) >= this.limitMs
  }
}
