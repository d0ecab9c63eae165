import type { Logger } from '#io/log/logger.ts'
import { describeError } from '#std/errors.ts'
import type { Worker, WorkerGroup } from './worker-group.ts'

/** The part of WorkerPool that a rolling restart needs. */
export interface RestartablePool {
  readonly count: number
  readonly workers: Pick<WorkerGroup, 'all'>
  readonly isShuttingDown: boolean
  /** Starts a worker. Rejects if it fails to initialize. */
  launch(): Promise<void>
  /** Drains a worker and waits for it to exit. */
  retire(worker: Worker): Promise<void>
}

/**
 * Replaces outdated workers one at a time after a change to settings that apply only at worker
 * startup:
 *
 *     start a new worker ──▶ drain an old worker's clients and listeners, then stop it
 *             ▲                                          │
 *             └───────── while old workers remain ───────┘
 *
 * At most one extra worker runs at any time.
 */
export class RollingRestart {
  private readonly pool: RestartablePool
  private readonly logger: Logger
  private isRunning = false

  constructor(pool: RestartablePool, logger: Logger) {
    this.pool = pool
    this.logger = logger
  }

  /**
   * Replaces all workers whose settings version is lower than `getVersion()`. If a restart is
   * already running, it picks up the new version and this call returns immediately.
   */
  async run(getVersion: () => number): Promise<void> {
    if (this.isRunning || this.findOutdated(getVersion()) === undefined) return
    this.isRunning = true
    const { pool, logger } = this
    const startedMs = performance.now()
    try {
      for (
        let outdatedWorker = this.findOutdated(getVersion());
        outdatedWorker !== undefined;
        outdatedWorker = this.findOutdated(getVersion())
      ) {
        if (this.activeWorkers.length <= pool.count) await pool.launch()
        await pool.retire(outdatedWorker)
      }
      const seconds = Math.round((performance.now() - startedMs) / 1_000)
      if (!pool.isShuttingDown) logger.info('workers replaced', { workers: pool.count, seconds })
    } catch (error) {
      const reason = describeError(error)
      logger.error(
        'failed to replace workers; the old workers keep running with the previous settings',
        { reason },
      )
    } finally {
      this.isRunning = false
    }
  }

  private get activeWorkers(): Worker[] {
    return [...this.pool.workers.all()].filter(({ isRetiring }) => !isRetiring)
  }

  private findOutdated(version: number): Worker | undefined {
    if (this.pool.isShuttingDown) return undefined
    return this.activeWorkers.find((worker) => worker.version < version)
  }
}
