import type { Reloadable } from '#io/config/reload/config-reload.ts'
import type { Logger } from '#io/log/logger.ts'
import { MergedMetrics } from '#io/metrics/merged-metrics.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { FINAL_DRAIN_MS, type StopOptions } from '#io/net/loop/serving-drain.ts'
import { describeError } from '#std/errors.ts'
import { serializeSettings } from '#io/workers/serialize-settings.ts'
import { warnAboutPipes } from '#io/workers/warn-about-pipes.ts'
import { READ_TIMEOUT_MS } from '#io/workers/worker-channel.ts'
import { WorkerProcess, type WorkerExit, type WorkerProgram } from '#io/workers/worker-process.ts'
import { WorkerSupervisor } from '#io/workers/worker-supervisor.ts'
import type { AgentDocument, AgentWorkers, ReplayCall, ReplayResult } from './agent-document.ts'
import type { AgentWorkerMethods } from './agent-worker.ts'
import { Agent } from './agent.ts'
import { getProcessIndex } from './inspector/request-history.ts'
import { type AllowLimits, getAllowlists } from './network/allow-limits.ts'
import type { Terminal } from './screen/agent-screen.ts'
import type { AgentConfig } from './settings.ts'

export interface AgentGroupOptions {
  /** Total number of processes, including this one. */
  readonly count: number
  readonly program: WorkerProgram
  readonly logger: Logger
}

/**
 * Handle to a worker process. The second type argument is empty because workers make no calls to
 * the primary.
 */
type AgentWorkerProcess = WorkerProcess<AgentWorkerMethods, object>

/** How long a worker may take to exit after the grace period. */
const EXIT_TIMEOUT_MS = 5_000

/**
 * `piko agent` with `workers`. Each process is an agent with its own tunnels, and the nodes balance
 * requests across them. This class runs in the primary process, which serves the metrics port on
 * behalf of all processes.
 *
 *     node ══ tunnels ══▶ this process ──▶ services
 *       ╚════ tunnels ══▶ worker 1     ──▶ services
 *                           ▲
 *                           └── IPC: settings, metrics, status page, shutdown
 */
export class AgentGroup implements Reloadable<AgentConfig> {
  /** Resolves when the agent hits a fatal error. */
  readonly failed: Promise<Error>
  private readonly options: AgentGroupOptions
  private readonly logger: Logger
  private readonly primary: Agent
  /** Worker processes by index, starting at 1. */
  private readonly workers = new Map<number, AgentWorkerProcess>()
  private readonly supervisor: WorkerSupervisor
  private readonly mergedMetrics: MergedMetrics
  private readonly createdAtMs = performance.now()
  private allowLimits: AllowLimits = {}
  private isShuttingDown = false

  constructor(config: AgentConfig, options: AgentGroupOptions) {
    this.options = options
    this.logger = options.logger.child('workers')
    const workers: AgentWorkers = {
      getDocuments: async () => this.collectWorkerDocuments(),
      getContent: async (requestId) => {
        const channel = this.workers.get(getProcessIndex(requestId))?.channel
        return channel?.request('content', requestId).catch(() => undefined)
      },
      repeat: async (call) => this.replay(call),
    }
    this.primary = new Agent(config, options.logger, { workers, workerCount: options.count })
    this.mergedMetrics = new MergedMetrics(async () => this.collectWorkerMetrics())
    this.primary.metrics.withProcesses(this.mergedMetrics)
    this.supervisor = new WorkerSupervisor(this.logger)
    this.failed = Promise.race([this.primary.failed, this.supervisor.failed])
  }

  get metrics(): Metrics {
    return this.primary.metrics
  }

  get isReady(): boolean {
    return this.primary.isReady
  }

  get isReloadRefused(): boolean {
    return this.primary.isReloadRefused
  }

  get refusedEndpoints(): Agent['refusedEndpoints'] {
    return this.primary.refusedEndpoints
  }

  get disconnectedEndpoints(): Agent['disconnectedEndpoints'] {
    return this.primary.disconnectedEndpoints
  }

  /** Connects the listeners. Rejects with a ListenError if the metrics port is in use. */
  async start(): Promise<void> {
    await this.primary.start()
    for (let index = 1; index < this.options.count; index++) this.startWorker(index)
    warnAboutPipes(this.logger, this.createdAtMs)
  }

  /** Shows the primary's screen, since every process has the same listeners. */
  async showScreen(terminal: Terminal): Promise<void> {
    return this.primary.showScreen(terminal)
  }

  reload(config: AgentConfig): void {
    try {
      this.primary.reload(config)
    } catch (error) {
      this.setAllowLimits({ failedReload: getAllowlists(config.listeners) })
      throw error
    }
    this.allowLimits = { ...this.allowLimits, failedReload: undefined }
    for (const { channel } of this.workers.values())
      channel.notify('reload', this.serializeConfig())
  }

  setAllowLimits(limits: AllowLimits): void {
    this.allowLimits = { ...this.allowLimits, ...limits }
    this.primary.setAllowLimits(limits)
    for (const { channel } of this.workers.values()) channel.notify('setAllowLimits', limits)
  }

  /** Shuts down all processes gracefully, letting in-flight requests finish. */
  async shutdown(stopOptions: StopOptions = {}): Promise<void> {
    const options = { ...stopOptions, processCount: this.options.count }
    this.isShuttingDown = true
    const workers = [...this.workers.values()]
    for (const { channel } of workers) channel.notify('shutdown', options)
    const timeoutMs = this.primary.config.gracePeriodMs + FINAL_DRAIN_MS + EXIT_TIMEOUT_MS
    const exits = workers.map(async (worker) => worker.waitForExit(timeoutMs))
    await Promise.all([this.primary.shutdown(options), ...exits])
  }

  /** Resets the requests and connections of all processes. */
  abort(): void {
    this.primary.abort()
    for (const { channel } of this.workers.values()) channel.notify('abort', null)
  }

  /** Starts a worker process, and restarts it whenever it dies. */
  private startWorker(index: number): void {
    const { program, logger } = this.options
    const worker: AgentWorkerProcess = new WorkerProcess(program, {}, (lines) =>
      logger.writeLines(lines),
    )
    this.workers.set(index, worker)
    this.logger.info('worker started', { worker: index, pid: worker.pid })
    worker.channel
      .request('begin', { settings: this.serializeConfig(), index, limits: this.allowLimits })
      .catch((error: unknown) => {
        if (!this.isShuttingDown) {
          this.logger.error('worker failed to start', {
            worker: index,
            reason: describeError(error),
          })
        }
        worker.kill()
      })
    void worker.exited.then((exit) => this.onWorkerExit(index, exit))
  }

  private onWorkerExit(index: number, exit: WorkerExit): void {
    this.workers.delete(index)
    this.mergedMetrics.onProcessExited(String(index))
    if (this.isShuttingDown) return
    this.supervisor.onWorkerDied(index, exit, () => {
      if (!this.isShuttingDown) this.startWorker(index)
    })
  }

  private serializeConfig(): object {
    const { config } = this.primary
    const format = this.options.logger.isText ? 'text' : 'json'
    return serializeSettings({ ...config, log: { ...config.log, format } })
  }

  private async collectWorkerMetrics() {
    return this.callWorkers(async ({ channel }) =>
      channel.request('metrics', null, READ_TIMEOUT_MS),
    )
  }

  private async collectWorkerDocuments(): Promise<readonly AgentDocument[]> {
    const documentsByWorker = await this.callWorkers(async ({ channel }) =>
      channel.request('document', null, READ_TIMEOUT_MS),
    )
    return [...documentsByWorker.values()].filter((document) => document !== undefined)
  }

  private async replay(call: ReplayCall): Promise<ReplayResult> {
    const worker = this.workers.get(getProcessIndex(call.requestId))
    const notFound = { status: 404, error: 'the agent has forgotten this request' } as const
    return worker?.channel.request('repeat', call).catch(() => notFound) ?? notFound
  }

  /** Calls every worker and returns the results by worker index, skipping workers that fail. */
  private async callWorkers<Result>(
    call: (worker: AgentWorkerProcess) => Promise<Result>,
  ): Promise<Map<string, Result>> {
    const results = new Map<string, Result>()
    await Promise.all(
      Array.from(this.workers, async ([index, worker]) => {
        try {
          results.set(String(index), await call(worker))
        } catch {
          // The worker is still starting, has died or is unresponsive.
        }
      }),
    )
    return results
  }
}
