import type { Timers } from '#io/net/loop/timers.ts'
import { MemberWatch } from '#server/features/nodes/member-watch.ts'
import { defineRecordKind } from '#server/state/records/record-kind.ts'
import { RecordStore } from '#server/state/records/record-store.ts'
import type { CallHandler, Calls } from '#server/cluster/rpc/call.ts'
import { NodeOrder } from '#server/cluster/rpc/node-order.ts'
import { shapeValidator } from '#std/shape.ts'
import { RecordingLogger } from '../../../support/piko/recording-logger.ts'
import type { Cluster } from './cluster.ts'
import type { Host } from './host.ts'
import { MembershipView } from './membership-view.ts'

export const REGISTER = defineRecordKind({
  name: 'register',
  parse: shapeValidator({ text: 'text' }),
  budget: 100,
})

const RESTORE_TIMEOUT_MS = 5_000

/** One process: the production RecordStore and MemberWatch, started in the order of `Server`. */
export class VoterNode {
  readonly id: string
  readonly host: Host
  readonly startMs: number
  readonly timers: Timers
  readonly view: MembershipView
  readonly records: RecordStore
  readonly advertised = new Map<string, string>()
  readonly onExit = new Set<() => void>()
  state: 'loading' | 'joining' | 'serving' | 'stopping' = 'loading'
  isRunning = true
  hasLeft = false
  private readonly cluster: Cluster
  private readonly memberWatch: MemberWatch
  private readonly handlers: ReadonlyMap<string, CallHandler>
  private isSynced: boolean

  constructor(cluster: Cluster, host: Host) {
    const { sim } = cluster
    const { id: nodeId, disk } = host
    const timers = sim.timersOf(host, () => !this.isRunning)
    const view = new MembershipView(cluster, this)
    this.id = nodeId
    this.host = host
    this.cluster = cluster
    this.timers = timers
    this.view = view
    this.startMs = timers.wallClockMs()
    this.isSynced = sim.world.nowMs === 0 || this.isSoleFounder
    const calls: Calls = {
      call: async (to, { name }, body, timeoutMs) =>
        to === nodeId
          ? this.respond(name, body, to)
          : cluster.call(this, to, name, body, timeoutMs),
    }
    const nodes = () => view.entries.values()
    const nodeOrder = new NodeOrder({ nodeId, nodes, getStartMs: (id) => view.getStartMs(id) })
    const pause = (file: 'records' | 'votes') => async () =>
      timers.wait(
        Math.max(0, disk.hungUntilMs - timers.nowMs()) + disk.latencyMs[file] * sim.random(),
      )
    const shared = { nodeId, calls, timers, logger: new RecordingLogger() }
    this.records = new RecordStore({
      ...shared,
      nodes,
      advertise: (key, value) => void (cluster.hasReplication && this.advertised.set(key, value)),
      isShared: true,
      isJoinConfigured: true,
      storage: disk.storage(pause('records')),
      coordinator: () => nodeOrder.coordinatorId,
    })
    this.records.registerKinds(REGISTER)
    this.memberWatch = new MemberWatch({
      ...shared,
      nodeOrder,
      consensus: this.records.consensus!,
      file: disk.voterFile(pause('votes')),
      mayHaveUnknownNodes: () => !this.isSynced,
    })
    const handlers = [...this.records.handlers, ...this.memberWatch.handlers]
    this.handlers = new Map(handlers.map((handler) => [handler.name, handler]))
  }

  get isListening(): boolean {
    return this.isRunning && this.state !== 'loading'
  }

  get isServing(): boolean {
    return this.isListening && this.state !== 'joining'
  }

  /** A node that has never been in a cluster applies a write before its fsync, and may lose it. */
  get mayCrash(): boolean {
    const isUnclustered = this.isSoleFounder && !this.host.disk.hasAcceptedProposal
    return !isUnclustered || this.records.getStats().unsaved === 0
  }

  async start(): Promise<void> {
    const { records, memberWatch, timers, view } = this
    const { sim } = this.cluster
    try {
      await records.load()
    } catch {
      // The disk is full.
      return this.exit()
    }
    await memberWatch.load()
    this.state = 'joining'
    records.start()
    view.refresh()
    timers.every(sim.pick([200, 500, 1_500]), () => view.refresh())
    // After the join timeout, a node serves without having synced.
    await Promise.race([this.sync(), timers.wait(sim.pick([10, 1_000]))])
    await records.finishStartup()
    await Promise.race([memberWatch.restore(), timers.wait(RESTORE_TIMEOUT_MS)])
    this.state = 'serving'
  }

  async stop(): Promise<void> {
    this.state = 'stopping'
    await this.memberWatch.leave()
    await this.records.close()
    do await this.timers.wait(50)
    while (!this.mayCrash)
    this.hasLeft = true
    this.exit()
  }

  exit(): void {
    this.cluster.log?.(`${this.id} exits`)
    this.isRunning = false
    for (const reset of this.onExit) this.cluster.after(1, reset)
  }

  async respond(name: string, body: unknown, nodeId: string): Promise<unknown> {
    return this.handlers.get(name)!.run(body, { nodeId })
  }

  /** Such a node has no join addresses, so it never waits for a peer. */
  private get isSoleFounder(): boolean {
    return this.cluster.initialDisks.every((disk) => disk === this.host.disk)
  }

  /**
   * Stands in for ClusterJoin. Only a peer with state counts, because nothing is guaranteed for
   * empty nodes that find only each other and bootstrap a new cluster.
   */
  private async sync(): Promise<void> {
    const { cluster } = this
    const hasState = ({ disk }: Host) =>
      disk.hasAcceptedProposal || cluster.initialDisks.includes(disk)
    while (!this.isSynced) {
      const peer = cluster.sim.pick(
        cluster.nodes.filter((node) => node !== this && node.isServing && hasState(node.host)),
      )
      const [pull] = await Promise.allSettled(peer ? [this.records.catchUp(peer.id)] : [])
      if (pull?.status === 'fulfilled' && peer.isRunning) {
        this.view.copyFrom(peer.view)
        this.isSynced = true
        cluster.log?.(`${this.id} has synced from ${peer.id}`)
      } else await this.timers.wait(300)
    }
  }
}
