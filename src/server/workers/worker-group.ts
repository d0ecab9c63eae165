import { errorCode } from '../../std/errors.ts'
import { READ_MS } from '../../workers/worker-channel.ts'
import type { ConnectionTaker } from './connection-dispatch.ts'
import type { PrimaryMethods, WorkerLoad, WorkerMethods } from './worker-messages.ts'
import type { WorkerProcess } from '../../workers/worker-process.ts'

/** A running worker, as tracked by the primary process. */
export interface Worker {
  readonly id: string
  /** Unix socket on which the worker accepts relay sessions from other workers. */
  readonly path: string
  readonly process: WorkerProcess<WorkerMethods, PrimaryMethods>
  readonly taker: ConnectionTaker
  /** Settings generation. Incremented whenever a setting changes that requires new workers. */
  readonly version: number
  /**
   * True while the worker drains its clients and listeners to other workers and gets no new ones.
   */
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
    const total = (valueOf: (load: WorkerLoad) => number): number =>
      loads.reduce((sum, load) => sum + valueOf(load), 0)
    return {
      requests: total((load) => load.requests),
      streams: total((load) => load.streams),
      tunnels: total((load) => load.tunnels),
      stayingTunnels: total((load) => load.stayingTunnels),
      hasStuckListener: loads.some((load) => load.hasStuckListener),
      movedHereAgoMs: Math.min(...loads.map((load) => load.movedHereAgoMs), NO_LOAD.movedHereAgoMs),
    }
  }

  /** Splits `count` tunnels among the workers in proportion to their non-draining tunnels. */
  *portions(count: number): Generator<readonly [Worker, number]> {
    const { stayingTunnels: all } = this.load
    let left = count
    for (const worker of this.workers.values()) {
      const wanted = Math.ceil((count * worker.load.stayingTunnels) / Math.max(1, all))
      const portion = Math.min(left, wanted)
      if (portion > 0) yield [worker, portion]
      left -= portion
    }
  }

  tell<Name extends keyof WorkerMethods>(call: Name, body: Body<Name>, except = ''): void {
    for (const { id, process } of this.workers.values()) {
      if (id !== except) process.channel.tell(call, body as never)
    }
  }

  /**
   * Calls a method on every worker and returns the results. Workers that die are left out, and any
   * other failure rejects.
   */
  async ask<Name extends keyof WorkerMethods>(
    call: Name,
    body: Body<Name>,
    withinMs?: number,
  ): Promise<Result<Name>[]> {
    const ask = async ({ process }: Worker): Promise<Result<Name>> =>
      (await process.channel.ask(call, body as never, withinMs)) as Result<Name>
    return fulfilled<Result<Name>>(Array.from(this.workers.values(), ask))
  }

  /** Returns the metrics of each worker that responds in time, by worker id. */
  async metrics(): Promise<ReadonlyMap<string, Result<'metrics'>>> {
    const ask = async ({ id, process }: Worker) =>
      [id, await process.channel.ask('metrics', null, READ_MS)] as const
    const results = await Promise.allSettled(Array.from(this.workers.values(), ask))
    return new Map(results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])))
  }
}

/** Awaits all promises and returns their values, skipping calls whose worker died. */
async function fulfilled<Value>(promises: readonly Promise<Value>[]): Promise<Value[]> {
  const results = await Promise.allSettled(promises)
  return results.flatMap((result) => {
    if (result.status === 'fulfilled') return [result.value]
    if (errorCode(result.reason) === 'gone') return []
    throw result.reason
  })
}
