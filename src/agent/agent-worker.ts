import { openLog, type ProgramLog } from '../log/json-logger.ts'
import type { MetricValues } from '../metrics/merged-metrics.ts'
import { assert } from '../std/assert.ts'
import { receivedSettings } from '../workers/sent-settings.ts'
import { WorkerChannel, type ChannelPort } from '../workers/worker-channel.ts'
import type { AgentDocument, RepeatOutcome } from './agent-document.ts'
import { Agent } from './agent.ts'
import type { AgentConfig } from './settings.ts'

/** IPC calls from the agent's primary process to its workers. */
export interface AgentWorkerMethods {
  /** Connects the listeners. `index` is the worker's index, starting at 1. */
  begin(orders: { readonly settings: object; readonly index: number }): Promise<void>
  reload(settings: object): void
  metrics(body: null): Promise<MetricValues>
  /** Returns this process's part of the status page, or undefined if the page is disabled. */
  document(body: null): Promise<AgentDocument | undefined>
  repeat(requestId: number): Promise<RepeatOutcome>
  /** Finishes in-flight requests, then exits the process. */
  shutdown(body: null): void
}

/** An agent's worker process. It opens its own tunnels and binds no port. */
export class AgentWorker {
  /** Resolves when the agent has shut down. */
  readonly ended: Promise<void>
  private end: () => void = () => {}
  private begun: { readonly agent: Agent; readonly log: ProgramLog } | undefined

  constructor(port: ChannelPort) {
    this.ended = new Promise((resolve) => {
      this.end = resolve
    })
    void new WorkerChannel<object, AgentWorkerMethods>(port, {
      begin: async ({ settings, index }) => {
        const config = receivedSettings(settings as AgentConfig)
        const log = openLog(config.log)
        const agent = new Agent(config, log.logger, { workerIndex: index })
        this.begun = { agent, log }
        await agent.start()
      },
      reload: (settings) => {
        const config = receivedSettings(settings as AgentConfig)
        this.agent.reload(config)
        this.begun?.log.configure(config.log)
      },
      metrics: async () => this.agent.metrics.values(),
      document: async () => this.agent.page?.document(),
      repeat: async (requestId) => {
        const { page } = this.agent
        return page?.repeat(requestId) ?? { status: 404, error: 'the agent has no page' }
      },
      shutdown: () => void this.begun?.agent.shutdown().then(this.end),
    })
  }

  /** Called when the primary process is gone. An agent worker has nothing to clean up. */
  abandoned(): void {}

  /** Resolves once the log has been flushed. */
  async close(): Promise<void> {
    await this.begun?.log.close()
  }

  private get agent(): Agent {
    assert(this.begun !== undefined, 'the worker has started')
    return this.begun.agent
  }
}
