import { errorCode } from '#std/errors.ts'
import { READ_TIMEOUT_MS } from '#io/workers/worker-channel.ts'
import type { ConnectionReceiver } from './connection-dispatcher.ts'
import type { PrimaryMethods, WorkerLoad, WorkerMethods } from './worker-messages.ts'
import type { WorkerProcess } from '#io/workers/worker-process.ts'

/** A running worker, as tracked by the primary process. */
export interface Worker {
  readonly id: string
  /** Unix socket on which the worker accepts relay sessions from other workers. */
  readonly path: string
  readonly process: WorkerProcess<WorkerMethods, PrimaryMethods>
  readonly receiver: ConnectionReceiver
  /** Settings generation. Incremented whenever a setting changes that requires new workers. */
  readonly version: number
  /** True while the worker is draining before it is replaced. It gets no new connections. */
  isRetiring: boolean
  load: WorkerLoad
}

export const NO_LOAD: WorkerLoad = {
  requests: 0,
  streams: 0,
  tunnels: 0,
  stayingTunnels: 0,
  hasStuckListener: false,
  movedHereAgoMs: Number.POSITIVE_INFINITY,
}

type Body<Name extends keyof WorkerMethods> = Parameters<WorkerMethods[Name]>[0]
type Result<Name extends keyof WorkerMethods> = Awaited<ReturnType<WorkerMethods[Name]>>

/** The set of running workers, with methods to broadcast to them and aggregate their state. */
export class WorkerGroup {
  private readonly workers = new Map<string, Worker>()

  add(worker: Worker): void {
    this.workers.set(worker.id, worker)
  }

  /** Removes a worker. Returns false if it was not in the group. */
  remove(id: string): boolean {
    return this.workers.delete(id)
  }

  get isEmpty(): boolean {
    return this.workers.size === 0
  }

  get(id: string): Worker | undefined {
    return this.workers.get(id)
  }

  all(): Iterable<Worker> {
    return this.workers.values()
  }

  get load(): WorkerLoad {
    const loads = Array.from(this.workers.values(), ({ load }) => load)
    const sumOverWorkers = (getValue: (load: WorkerLoad) => number): number =>
      loads.reduce((sum, load) => sum + getValue(load), 0)
    return {
      requests: sumOverWorkers((load) => load.requests),
      streams: sumOverWorkers((load) => load.streams),
      tunnels: sumOverWorkers((load) => load.tunnels),
      stayingTunnels: sumOverWorkers((load) => load.stayingTunnels),
      hasStuckListener: loads.some((load) => load.hasStuckListener),
      movedHereAgoMs: Math.min(...loads.map((load) => load.movedHereAgoMs), NO_LOAD.movedHereAgoMs),
    }
  }

  /** Splits `count` tunnels among the workers in proportion to their non-draining tunnels. */
  *apportion(count: number): Generator<readonly [Worker, number]> {
    const { stayingTunnels: totalTunnels } = this.load
    let remainingCount = count
    for (const worker of this.workers.values()) {
      const proportionalCount = Math.ceil(
        (count * worker.load.stayingTunnels) / Math.max(1, totalTunnels),
      )
      const workerTunnelCount = Math.min(remainingCount, proportionalCount)
      if (workerTunnelCount > 0) yield [worker, workerTunnelCount]
      remainingCount -= workerTunnelCount
    }
  }

  notify<Name extends keyof WorkerMethods>(method: Name, body: Body<Name>, exceptId = ''): void {
    for (const { id, process } of this.workers.values()) {
      if (id !== exceptId) process.channel.notify(method, body as never)
    }
  }

  /**
   * Calls an IPC method on every worker and returns the results. Workers that die during the call
   * are skipped. Any other failure rejects the promise.
   */
  async request<Name extends keyof WorkerMethods>(
    method: Name,
    body: Body<Name>,
    timeoutMs?: number,
  ): Promise<Result<Name>[]> {
    const requestOne = async ({ process }: Worker): Promise<Result<Name>> =>
      (await process.channel.request(method, body as never, timeoutMs)) as Result<Name>
    return collectResults<Result<Name>>(Array.from(this.workers.values(), requestOne))
  }

  /** Returns the metrics of each worker that responds in time, by worker id. */
  async metrics(): Promise<ReadonlyMap<string, Result<'metrics'>>> {
    const requestOne = async ({ id, process }: Worker) =>
      [id, await process.channel.request('metrics', null, READ_TIMEOUT_MS)] as const
    const results = await Promise.allSettled(Array.from(this.workers.values(), requestOne))
    return new Map(
      results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : [])),
    )
  }
}

/** Awaits all promises and returns their values, skipping calls whose worker died. */
async function collectResults<Value>(promises: readonly Promise<Value>[]): Promise<Value[]> {
  const results = await Promise.allSettled(promises)
  return results.flatMap((result) => {
    if (result.status === 'fulfilled') return [result.value]
    if (errorCode(result.reason) === 'gone') return []
    throw result.reason
  })
}
