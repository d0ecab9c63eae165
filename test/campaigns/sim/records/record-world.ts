import { GOSSIPED_FEATURES } from '../../../../src/announcement/node-announcement.ts'
import { FEATURES_KEY } from '../../../../src/cluster/node.ts'
import { RecordingLogger } from '../../../../src/log/recording-logger.ts'
import type { CallHandler } from '../../../../src/server/calls/call.ts'
import { defineRecordKind, recordHandler } from '../../../../src/server/records/record-kind.ts'
import { RecordStore } from '../../../../src/server/records/record-store.ts'
import type { Random } from '../../../../src/std/prng.ts'
import { shaped } from '../../../../src/std/shape.ts'
import type { SimProcess } from '../sim-process.ts'
import { World } from '../world.ts'
import type { SimDisk } from './sim-disk.ts'

export const KINDS = ['revocation', 'later'].map((name) =>
  defineRecordKind({ name, parse: shaped({}), budget: 1_000 }),
)

const EPOCH_MS = 1_700_000_000_000
const CALL_TIMEOUT_MS = 2_000

/** One process of a node, with the production RecordStore on the gossip of the simulator. */
export interface RecordNode {
  readonly id: string
  readonly process: SimProcess
  readonly records: RecordStore
  readonly disk: SimDisk | undefined
  /** The keys that its handlers were told to be in force: those that it would enforce. */
  readonly enforced: Set<string>
  state: 'loading' | 'running' | 'stopping'
}

/** A World whose processes hold records: adds calls, disks and promises in virtual time. */
export class RecordWorld {
  readonly world: World
  readonly nodes = new Map<string, RecordNode>()
  pullCount = 0
  private readonly random: Random
  /** Whether a promise was resolved whose code has not run yet. */
  private isDue = false

  constructor(seed: number) {
    this.world = new World({ seed })
    this.random = this.world.random()
  }

  /** Lets virtual time pass. Code that waits for a promise runs before the next event. */
  async run(durationMs: number): Promise<void> {
    const { queue } = this.world
    const untilMs = queue.nowMs + durationMs
    do {
      await new Promise(setImmediate)
      this.isDue = false
      queue.runUntil(untilMs, () => this.isDue)
    } while (this.isDue)
  }

  /** Starts a process. One whose disk is full ends, as a node does. */
  async start(id: string, disk: SimDisk | undefined, skewMs: number): Promise<void> {
    const { world } = this
    const process = world.start(id)
    const advertise = (key: string, value: string): void => {
      process.gossiper.upsertLocal(key, value)
      process.table.upserted(id, key, value, process.nowMs)
    }
    const records = new RecordStore({
      nodeId: id,
      calls: { call: async (to, { name }, body, ms) => this.call(node, { to, name, body }, ms) },
      nodes: () => process.table.nodes(),
      advertise,
      isShared: true,
      joins: true,
      storage: disk?.storage(async () => this.wait(process, 20 * this.random())),
      clock: {
        nowMs: () => EPOCH_MS + Math.floor(world.nowMs) + skewMs,
        wait: async (delayMs) => this.wait(process, delayMs),
      },
      logger: new RecordingLogger(),
    })
    const enforced = new Set<string>()
    const node: RecordNode = { id, process, records, disk, enforced, state: 'loading' }
    for (const kind of KINDS) {
      const changed = (key: string, live: unknown) =>
        void (live ? enforced.add(key) : enforced.delete(key))
      records.handle(recordHandler(kind, changed))
    }
    this.nodes.set(id, node)
    try {
      await records.load()
    } catch {
      return this.crash(id)
    }
    advertise(FEATURES_KEY, GOSSIPED_FEATURES)
    records.start()
    node.state = 'running'
  }

  crash(id: string): void {
    this.world.end(id)
    this.nodes.delete(id)
  }

  /** Whether calls between two processes arrive. */
  areConnected(one: RecordNode, other: RecordNode): boolean {
    const { network } = this.world
    const [a, b] = [one.process, other.process]
    const isCut = network.isBlocked(a.address, b.address) || network.isBlocked(b.address, a.address)
    return !a.ended && !b.ended && !isCut
  }

  /** Never resolves once the process has ended. */
  async wait(process: SimProcess, delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.world.queue.schedule(delayMs, () => {
        if (process.ended) return
        this.isDue = true
        resolve()
      })
    })
  }

  private async call(
    from: RecordNode,
    { to, name, body }: { to: string; name: string; body: unknown },
    timeoutMs = CALL_TIMEOUT_MS,
  ): Promise<never> {
    if (from.process.table.node(to)?.status !== 'reachable') throw new Error('not in reach')
    if (name === 'records.pull') this.pullCount += 1
    const late = this.wait(from.process, timeoutMs).then(() => Promise.reject(new Error('timeout')))
    const respond = async (): Promise<never> => {
      await this.wait(from.process, 10 * this.random())
      const callee = this.nodes.get(to)
      if (callee === undefined || callee.state === 'loading') throw new Error('refused')
      if (!this.areConnected(from, callee)) return late
      const { run } = callee.records.handlers.find((known) => known.name === name) as CallHandler
      const result = structuredClone(await run(structuredClone(body), { nodeId: from.id }))
      await this.wait(from.process, 10 * this.random())
      return this.areConnected(from, callee) ? (result as never) : late
    }
    return Promise.race([respond(), late])
  }
}
