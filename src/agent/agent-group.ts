import type { Reloadable } from '../config/reload/config-reload.ts'
import type { Logger } from '../log/logger.ts'
import { MergedMetrics } from '../metrics/merged-metrics.ts'
import type { Metrics } from '../metrics/metrics.ts'
import { describeError } from '../std/errors.ts'
import { sendableSettings } from '../workers/sent-settings.ts'
import { READ_MS } from '../workers/worker-channel.ts'
import { WorkerProcess, type WorkerEnd, type WorkerProgram } from '../workers/worker-process.ts'
import { WorkerSupervisor } from '../workers/worker-supervisor.ts'
import type { AgentDocument, OtherAgents, RepeatOutcome } from './agent-document.ts'
import type { AgentWorkerMethods } from './agent-worker.ts'
import { Agent } from './agent.ts'
import { processOf } from './request-history.ts'
import type { AgentConfig } from './settings.ts'

export interface AgentGroupOptions {
  /** Total number of processes, including this one. */
  readonly count: number
  readonly program: WorkerProgram
  readonly logger: Logger
}

/** A worker process. Workers make no calls to the primary, hence the empty second type. */
type Process = WorkerProcess<AgentWorkerMethods, object>

/** How long a worker may take to exit after the grace period. */
const END_MS = 5_000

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
  private config: AgentConfig
  private readonly options: AgentGroupOptions
  private readonly logger: Logger
  private readonly first: Agent
  /** Worker processes by index, starting at 1. */
  private readonly workers = new Map<number, Process>()
  private readonly supervisor: WorkerSupervisor
  private readonly merged: MergedMetrics
  private isLeaving = false

  constructor(config: AgentConfig, options: AgentGroupOptions) {
    this.config = config
    this.options = options
    this.logger = options.logger.child('workers')
    const others: OtherAgents = {
      documents: async () => this.documents(),
      repeat: async (requestId) => this.repeat(requestId),
    }
    this.first = new Agent(config, options.logger, { others })
    this.merged = new MergedMetrics(async () => this.metricsOfWorkers())
    this.first.metrics.withProcesses(this.merged)
    this.supervisor = new WorkerSupervisor(this.logger)
    this.failed = Promise.race([this.first.failed, this.supervisor.failed])
  }

  get metrics(): Metrics {
    return this.first.metrics
  }

  get isReady(): boolean {
    return this.first.isReady
  }

  /** Connects the listeners. Rejects with a ListenError if the metrics port is in use. */
  async start(): Promise<void> {
    await this.first.start()
    for (let index = 1; index < this.options.count; index++) this.launch(index)
  }

  /** Returns the primary's startup summary, since every process has the same listeners. */
  async summary(): Promise<string> {
    return this.first.summary()
  }

  reload(config: AgentConfig): void {
    this.config = config
    this.first.reload(config)
    for (const { channel } of this.workers.values()) channel.tell('reload', this.settings())
  }

  /** Shuts down all processes gracefully, letting in-flight requests finish. */
  async shutdown(): Promise<void> {
    this.isLeaving = true
    const workers = [...this.workers.values()]
    for (const { channel } of workers) channel.tell('shutdown', null)
    const withinMs = this.config.gracePeriodMs + END_MS
    const ended = workers.map(async (worker) => worker.endedWithin(withinMs))
    await Promise.all([this.first.shutdown(), ...ended])
  }

  /** Starts a worker process, and restarts it whenever it dies. */
  private launch(index: number): void {
    const { program, logger } = this.options
    const worker: Process = new WorkerProcess(program, {}, (lines) => logger.writeLines(lines))
    this.workers.set(index, worker)
    this.logger.info('worker started', { worker: index, pid: worker.pid })
    worker.channel.ask('begin', { settings: this.settings(), index }).catch((error: unknown) => {
      if (!this.isLeaving) {
        this.logger.error('worker cannot begin', { worker: index, reason: describeError(error) })
      }
      worker.kill()
    })
    void worker.ended.then((end) => this.ended(index, end))
  }

  private ended(index: number, end: WorkerEnd): void {
    this.workers.delete(index)
    this.merged.processEnded(String(index))
    if (this.isLeaving) return
    this.supervisor.died(index, end, () => {
      if (!this.isLeaving) this.launch(index)
    })
  }

  private settings(): object {
    const { config } = this
    const format = this.options.logger.isText ? 'text' : 'json'
    return sendableSettings({ ...config, log: { ...config.log, format } })
  }

  private async metricsOfWorkers() {
    return this.ask(async ({ channel }) => channel.ask('metrics', null, READ_MS))
  }

  private async documents(): Promise<readonly AgentDocument[]> {
    const documents = await this.ask(async ({ channel }) => channel.ask('document', null, READ_MS))
    return [...documents.values()].filter((document) => document !== undefined)
  }

  private async repeat(requestId: number): Promise<RepeatOutcome> {
    const worker = this.workers.get(processOf(requestId))
    const gone = { status: 404, error: 'the agent has forgotten this request' } as const
    return worker?.channel.ask('repeat', requestId).catch(() => gone) ?? gone
  }

  /** Calls every worker and returns the results by worker index, skipping workers that fail. */
  private async ask<Result>(
    call: (worker: Process) => Promise<Result>,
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
