import { onTestFinished, vi } from 'vitest'
import { GOSSIPED_FEATURES } from '#core/protocol/node-announcement.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { RecordingLogger } from '../piko/recording-logger.ts'
import { RecordFiles } from '#server/state/records/disk/record-files.ts'
import { defineRecordKind, recordHandler } from '#server/state/records/record-kind.ts'
import { TOMBSTONE_TTL_MS } from '#server/state/records/store/record-set.ts'
import { RecordStore, type RecordStoreOptions } from '#server/state/records/record-store.ts'
import { shapeValidator } from '#std/shape.ts'
import { FakeCalls } from './fake-calls.ts'

export const kindOf = (
  name: string,
  parse: (value: unknown) => object | undefined = shapeValidator({}),
) => defineRecordKind({ name, parse, budget: 10_000 })
export const [TENANT, BLOCK] = [kindOf('tenant'), kindOf('block')]
export const KINDS = [TENANT, BLOCK, kindOf('revocation', shapeValidator({ sinceMs: 'integer' }))]

export const LONG_MS = TOMBSTONE_TTL_MS + 60_000

interface NodeOptions extends Partial<RecordStoreOptions> {
  readonly folder?: string
  /** Gets a line for each change. */
  readonly changes?: string[]
  /** Whether the node's features have not reached its peers. */
  readonly isUnannounced?: boolean
  readonly kinds?: typeof KINDS
  /** A test may change it while the node runs. */
  readonly clock?: { aheadMs: number }
}

/** Nodes whose gossip and RPCs arrive immediately, unless they are partitioned. */
export class FakeCluster {
  readonly calls = new FakeCalls()
  private readonly members = new Map<string, { table: ClusterTable; keys: Map<string, string> }>()

  add(nodeId: string, options: NodeOptions = {}): RecordStore {
    const {
      folder,
      changes,
      isUnannounced = false,
      kinds = KINDS,
      logger = new RecordingLogger(),
    } = options
    const table = new ClusterTable(nodeId, { random: Math.random, getInFlightCount: () => 0 })
    const keys = new Map(isUnannounced ? [] : GOSSIPED_FEATURES)
    const records = new RecordStore({
      nodeId,
      calls: this.calls.from(nodeId),
      nodes: () => table.nodes(),
      advertise: (key, digest) => {
        keys.set(key, digest)
        this.gossip()
      },
      isShared: true,
      isJoinConfigured: true,
      coordinator: () => [...this.members.keys()][0] as string,
      storage: folder === undefined ? undefined : new RecordFiles(folder, logger),
      timers: {
        nowMs: () => ranMs,
        wallClockMs: () => Date.now() + (options.clock?.aheadMs ?? 0),
        wait: nextTick,
        // Deadlines never expire here. The simulator tests them.
        after: () => () => {},
      },
      logger,
      ...options,
    })
    for (const kind of kinds) {
      records.registerHandlers(
        recordHandler(kind, (key, live) =>
          changes?.push(`${kind.name} ${key} ${live !== undefined}`),
        ),
      )
    }
    this.calls.handle(nodeId, ...records.handlers)
    this.members.set(nodeId, { table, keys })
    this.gossip()
    onTestFinished(async () => {
      this.cut(nodeId)
      for (const id of this.members.keys()) table.markUnreachable(id, 0)
      await records.close()
      options.database?.close()
    })
    return records
  }

  /** Adds a node that has loaded its state directory and is replicating. */
  async start(nodeId: string, options?: NodeOptions): Promise<RecordStore> {
    const records = this.add(nodeId, options)
    await records.load()
    records.start()
    await records.finishStartup()
    return records
  }

  cut(nodeId: string): void {
    this.calls.cutOff.add(nodeId)
  }

  heal(): void {
    this.calls.cutOff.clear()
    this.gossip()
  }

  private gossip(): void {
    const { cutOff } = this.calls
    for (const [id, { table }] of this.members) {
      for (const [other, { keys }] of this.members) {
        if (other === id || cutOff.has(id) || cutOff.has(other)) continue
        if (table.node(other) === undefined) table.addNode(other, '', 0)
        for (const [key, value] of keys) table.upsertKey(other, key, value, 0)
      }
    }
  }
}

/** Stores wait for the test, not for time. */
const waiting = new Set<() => void>()

async function nextTick(): Promise<void> {
  return new Promise((resolve) => void waiting.add(resolve))
}

export async function ticks(count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const due = [...waiting]
    waiting.clear()
    for (const resolve of due) resolve()
    await new Promise(setImmediate)
  }
}

let ranMs = 0

/** For nodes that run meanwhile. */
export function passTime(delayMs: number): void {
  ranMs += delayMs
  vi.setSystemTime(Date.now() + delayMs)
  onTestFinished(() => void vi.useRealTimers())
}

export const keysOf = (records: RecordStore, kind = TENANT) =>
  records
    .list(kind)
    .map(({ key }) => key)
    .sort()
