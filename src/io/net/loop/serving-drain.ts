/** How a node or agent was asked to stop. */
export interface StopOptions {
  /** Whether idle connections may be closed before the grace period expires. */
  readonly shouldCloseIdle?: boolean
  /** Whether a service manager is likely to start the program again. */
  readonly isRestartExpected?: boolean
  /** Whether an agent refuses new requests at once, even if it has no replacement. */
  readonly shouldRefuseNew?: boolean
}

/** The live state of an in-flight request or connection. */
export interface WorkProgress {
  readonly isComplete: boolean
  /** True for TCP and upgraded connections, and for responses of unknown length. */
  readonly isOpenEnded: boolean
  readonly transferredBytes: number
  /** Whether bytes are waiting for a slow reader. */
  readonly hasBackpressure: boolean
}

export interface InFlightWork {
  readonly progress: WorkProgress
  abort(): void
}

export interface ServingDrainLimits {
  readonly gracePeriodMs: number
  readonly shouldCloseIdle: boolean
}

/** How long requests may take once the program has stopped accepting new ones. */
export const FINAL_DRAIN_MS = 3_000

/** Open-ended work is idle after this long without traffic. */
const IDLE_TIMEOUT_MS = 5_000
/** The idle timeout during the final drain. It is short because new clients are waiting. */
const FINAL_IDLE_TIMEOUT_MS = 1_000
const POLL_INTERVAL_MS = 50

/**
 * Drains a node or listener that has no replacement, and must therefore keep serving:
 *
 *     SIGTERM ── waitForExistingWork ──▶ stop accepting ── startFinalDrain ──▶ exit
 *                new work is served                        at most FINAL_DRAIN_MS
 *
 * Only work that began before the signal delays the exit, since new work may never stop arriving.
 */
export class ServingDrain {
  private readonly listWork: () => readonly InFlightWork[]
  private existingWork: readonly InFlightWork[] = []

  constructor(listWork: () => readonly InFlightWork[]) {
    this.listWork = listWork
  }

  /** Resolves when all work now in flight is complete or idle, or the grace period expires. */
  async waitForExistingWork({ gracePeriodMs, shouldCloseIdle }: ServingDrainLimits): Promise<void> {
    this.existingWork = this.listWork()
    const idleTimeoutMs = shouldCloseIdle ? IDLE_TIMEOUT_MS : Number.POSITIVE_INFINITY
    await waitForWork(this.existingWork, gracePeriodMs, idleTimeoutMs)
  }

  /** Aborts what remains of the existing work now, and newer work once it is idle or too slow. */
  startFinalDrain(): void {
    abortIncomplete(this.existingWork)
    const newerWork = this.listWork()
    void waitForWork(newerWork, FINAL_DRAIN_MS, FINAL_IDLE_TIMEOUT_MS).then(() =>
      abortIncomplete(newerWork),
    )
  }
}

/**
 * Waits until each item has completed or has been idle once. An item that becomes active again is
 * not waited for, because many connections with heartbeats are never all idle at the same time.
 */
async function waitForWork(
  work: readonly InFlightWork[],
  timeoutMs: number,
  idleTimeoutMs: number,
): Promise<void> {
  const startedAtMs = performance.now()
  let pending = work.map(({ progress }) => ({
    progress,
    bytes: progress.transferredBytes,
    activeAtMs: startedAtMs,
  }))
  while (pending.length > 0 && performance.now() - startedAtMs < timeoutMs) {
    await new Promise((resolve) => {
      setTimeout(resolve, POLL_INTERVAL_MS)
    })
    const nowMs = performance.now()
    for (const item of pending) {
      const { isOpenEnded, hasBackpressure, transferredBytes } = item.progress
      if (!isOpenEnded || hasBackpressure || transferredBytes !== item.bytes)
        item.activeAtMs = nowMs
      item.bytes = transferredBytes
    }
    pending = pending.filter(
      ({ progress, activeAtMs }) => !progress.isComplete && nowMs - activeAtMs < idleTimeoutMs,
    )
  }
}

function abortIncomplete(work: readonly InFlightWork[]): void {
  for (const item of work) if (!item.progress.isComplete) item.abort()
}
