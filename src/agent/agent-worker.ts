import { openLog, type ProcessLog } from '#io/log/json-logger.ts'
import type { MetricValues } from '#io/metrics/merged-metrics.ts'
import { assert } from '#std/assert.ts'
import { describeError } from '#std/errors.ts'
import { deserializeSettings } from '#io/workers/serialize-settings.ts'
import { WorkerChannel, type ChannelPort } from '#io/workers/worker-channel.ts'
import type {
  AgentDocument,
  ReplayCall,
  ReplayResult,
  RequestContentDocument,
} from './agent-document.ts'
import { Agent, type AgentStopOptions } from './agent.ts'
import type { AllowLimits } from './network/allow-limits.ts'
import type { AgentConfig } from './settings.ts'

/** IPC calls from the agent's primary process to its workers. */
export interface AgentWorkerMethods {
  /** Connects the listeners. `index` is the worker's index, starting at 1. */
  begin(options: {
    readonly settings: object
    readonly index: number
    readonly limits: AllowLimits
  }): Promise<void>
  reload(settings: object): void
  setAllowLimits(limits: AllowLimits): void
  metrics(body: null): Promise<MetricValues>
  /** Returns this process's part of the status page, or undefined if the page is disabled. */
  document(body: null): Promise<AgentDocument | undefined>
  content(requestId: number): Promise<RequestContentDocument | undefined>
  repeat(call: ReplayCall): Promise<ReplayResult>
  /** Finishes in-flight requests, then exits the process. */
  shutdown(options: AgentStopOptions): void
  abort(body: null): void
}

/** An agent's worker process. It opens its own tunnels and binds no port. */
export class AgentWorker {
  /** Resolves when the agent has shut down. */
  readonly ended: Promise<void>
  private resolveEnded: () => void = () => {}
  private runningWorker: { readonly agent: Agent; readonly log: ProcessLog } | undefined

  constructor(port: ChannelPort) {
    this.ended = new Promise((resolve) => {
      this.resolveEnded = resolve
    })
    void new WorkerChannel<object, AgentWorkerMethods>(port, {
      begin: async ({ settings, index, limits }) => {
        const config = deserializeSettings(settings as AgentConfig)
        const log = openLog(config.log)
        const agent = new Agent(config, log.logger, { workerIndex: index })
        this.runningWorker = { agent, log }
        agent.setAllowLimits(limits)
        await agent.start()
      },
      reload: (settings) => this.reload(deserializeSettings(settings as AgentConfig)),
      setAllowLimits: (limits) => this.agent.setAllowLimits(limits),
      metrics: async () => this.agent.metrics.values(),
      document: async () => this.agent.page?.document(),
      content: async (requestId) => this.agent.page?.getContent(requestId),
      repeat: async (call) => {
        const { page } = this.agent
        return page?.repeat(call) ?? { status: 404, error: 'the agent has no page' }
      },
      shutdown: (options) =>
        void this.runningWorker?.agent.shutdown(options).then(this.resolveEnded),
      abort: () => this.abort(),
    })
  }

  /** Resets all requests and connections. */
  abort(): void {
    this.runningWorker?.agent.abort()
  }

  /** No-op: an agent worker has no socket directory. Called when the primary process has exited. */
  removeSocketDir(): void {}

  /** Resolves once the log has been flushed. */
  async close(): Promise<void> {
    await this.runningWorker?.log.close()
  }

  private reload(config: AgentConfig): void {
    const log = this.runningWorker?.log
    try {
      this.agent.reload(config)
      log?.configure(config.log)
    } catch (error) {
      // A file may have changed since the primary read it.
      log?.logger.error('worker not reloaded', { reason: describeError(error) })
    }
  }

  private get agent(): Agent {
    assert(this.runningWorker !== undefined, 'the worker must already be started')
    return this.runningWorker.agent
  }
}
