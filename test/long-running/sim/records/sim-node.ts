import { GOSSIPED_FEATURES } from '#core/protocol/node-announcement.ts'
import { DRAINING_KEY, PROXY_ADDRESS_KEY } from '#core/routing-table/node.ts'
import { SecretText } from '#io/config/schema/secret-text.ts'
import { RecordingLogger } from '../../../support/piko/recording-logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import type { Calls, CallHandler } from '#server/cluster/rpc/call.ts'
import { NodeOrder } from '#server/cluster/rpc/node-order.ts'
import { EventBus } from '#server/base/events/event-bus.ts'
import { waitForEventFlush } from '#server/base/events/last-events.ts'
import { EventLog } from '#server/features/event-feed/event-log.ts'
import { EventSharing } from '#server/features/event-feed/event-sharing.ts'
import type { FeatureComponents } from '#server/features/feature.ts'
import { getWebhookKey } from '#server/features/webhooks/webhook.ts'
import { Webhooks } from '#server/features/webhooks/webhooks.ts'
import { ClusterJoin, JoinError } from '#server/cluster/membership/cluster-join.ts'
import { InitialSync } from '#server/cluster/membership/initial-sync.ts'
import { defineRecordKind, recordHandler } from '#server/state/records/record-kind.ts'
import { RecordStore } from '#server/state/records/record-store.ts'
import { assert } from '#std/assert.ts'
import { parseHostPort, type HostPort } from '#std/host-port.ts'
import { shapeValidator } from '#std/shape.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import type { SimProcess } from '../sim-process.ts'
import type { Machine, RecordWorld } from './record-world.ts'
import type { SimDisk } from './sim-disk.ts'

export const KINDS = ['revocation', 'later'].map((name) =>
  defineRecordKind({
    name,
    parse: shapeValidator({}),
    budget: 1_000,
    revokesAccess: name === 'revocation',
  }),
)

export const JOIN_TIMEOUT_MS = 8_000
const RESTORE_MS = 5_000
const CATCH_UP_TICK_MS = 500

const SECRET = new SecretText(`whsec_${'A'.repeat(32)}`)
const WEBHOOK = { url: 'http://receiver.test', secret: SECRET, events: [], tenants: [] }

/** What happens to a node, for the checks. */
export interface NodeWatch {
  /** It has read its disk, and opens its gossip port. */
  joins(node: SimNode): void
  /** It ends because a peer vouched for its predecessor, and could not be asked for the address. */
  givesUp(node: SimNode): void
  /** It is about to open its proxy port. */
  serves(node: SimNode): void
  /** It sends a request to the webhook. Resolves with the status. */
  posts(node: SimNode, body: string): Promise<number>
}

/**
 * One process of a node: the production code of records, joining, shared events and webhooks, put
 * together and started in the order of `Server`.
 */
export class SimNode {
  readonly id: string
  readonly address: string
  readonly disk: SimDisk | undefined
  readonly timers: Timers
  readonly logger = new RecordingLogger()
  readonly records: RecordStore
  /** The keys that its handlers were told to be in force: those that it would enforce. */
  readonly enforced = new Set<string>()
  /** The processes whose records it has fetched for its start while they served. */
  readonly informants = new Set<SimNode>()
  readonly bus: EventBus
  readonly log: EventLog
  state: 'loading' | 'joining' | 'serving' | 'stopping' = 'loading'
  isOver = false
  private onEnd: (nothing: undefined) => void = () => {}
  readonly ended = new Promise<undefined>((resolve) => (this.onEnd = resolve))
  /** Further features, which a subclass adds. */
  protected readonly features: FeatureComponents[] = []
  protected readonly calls: Calls
  protected readonly order: NodeOrder
  private readonly sim: RecordWorld
  private readonly machine: Machine
  private readonly watch: NodeWatch
  private readonly sharing: EventSharing
  private readonly webhooks: Webhooks
  private readonly handlers: readonly CallHandler[]
  private started: { readonly process: SimProcess; readonly join: ClusterJoin } | undefined

  constructor(sim: RecordWorld, machine: Machine, watch: NodeWatch) {
    const { id, disk } = machine
    const timers = sim.timersOf(machine, () => this.isOver)
    const { logger } = this
    this.sim = sim
    this.machine = machine
    this.watch = watch
    this.id = id
    this.address = sim.world.getAddress(id)
    this.disk = disk
    this.timers = timers
    const calls: Calls = {
      call: async (to, { name }, body, ms) =>
        to === id
          ? (this.respond(name, body, id) as never)
          : sim.call(this, { to, name, body }, ms),
    }
    const nodes = () => this.started?.process.table.nodes() ?? []
    const pause = async () => timers.wait(20 * sim.random())
    this.records = new RecordStore({
      nodeId: id,
      calls,
      nodes,
      advertise: (key, value) => this.advertise(key, value),
      isShared: true,
      isJoinConfigured: true,
      storage: disk?.storage(pause),
      coordinator: () => nodeOrder.coordinatorId,
      timers: sim.skippingTimers(timers, () => this.isOver),
      logger,
    })
    const changed = (key: string, live: unknown) =>
      void (live ? this.enforced.add(key) : this.enforced.delete(key))
    this.records.registerHandlers(...KINDS.map((kind) => recordHandler(kind, changed)))
    const getStartMs = (nodeId: string) => this.process.gossiper.cluster.node(nodeId)?.generation
    const nodeOrder = new NodeOrder({ nodeId: id, nodes, getStartMs })
    this.calls = calls
    this.order = nodeOrder
    this.bus = new EventBus(id, timers)
    this.log = new EventLog(id)
    const shared = { calls, nodeOrder, timers, bus: this.bus }
    this.sharing = new EventSharing({ ...shared, log: this.log })
    const post = async (body: string) => ({ status: await watch.posts(this, body) })
    this.webhooks = new Webhooks({
      ...shared,
      metrics: new Metrics(),
      logger,
      random: sim.random,
      isDurable: () => this.sharing.peerLists.updates.isReplicated,
      createReceiver: () => ({ post, close: () => {} }),
      stateDir: disk === undefined ? '' : 'disk',
      ...(disk && { openFile: () => disk.webhookFile(pause) }),
    })
    this.webhooks.reload({ webhooks: [WEBHOOK] })
    const parts = [this.records, this.sharing.peerLists, this.webhooks]
    this.handlers = parts.flatMap(({ handlers }) => handlers)
  }

  get process(): SimProcess {
    assert(this.started !== undefined, 'the node gossips')
    return this.started.process
  }

  get isUninformed(): boolean {
    return this.started?.join.isUnsynced === true
  }

  protected get mayMissNodes(): boolean {
    return this.started?.join.mayHaveUnknownNodes === true
  }

  /** `join` has the addresses of all machines. A node whose disk is full ends. */
  async start(join: readonly string[]): Promise<void> {
    const { sim, timers } = this
    sim.nodes.set(this.id, this)
    try {
      await this.records.load()
    } catch {
      return this.end()
    }
    await this.webhooks.load()
    for (const feature of this.features) await feature.load?.()
    try {
      await this.join(join)
    } catch (error) {
      if (!(error instanceof JoinError)) throw error
      this.watch.givesUp(this)
      return this.end()
    }
    const restored = [this.webhooks, ...this.features].map(async (one) => one.restore?.())
    await Promise.race([Promise.all(restored), timers.wait(RESTORE_MS)])
    timers.every(CATCH_UP_TICK_MS, () => void this.sharing.peerLists.tick())
    this.sharing.start()
    this.watch.serves(this)
    if (this.isUninformed) this.bus.emit({ type: 'node.uninformed', subject: this.id })
    this.advertise(PROXY_ADDRESS_KEY, `${this.id}:8000`)
    this.state = 'serving'
  }

  /** The first steps of a stop. */
  async flush(): Promise<void> {
    this.state = 'stopping'
    this.advertise(DRAINING_KEY, 'true')
    for (const feature of this.features) await feature.beginShutdown?.()
    const sent = waitForEventFlush(() => !this.sharing.peerLists.updates.isBusy, this.timers)
    await Promise.all([sent, this.webhooks.flush()])
  }

  /** The last steps of a stop, after the records were closed. */
  async leave(): Promise<void> {
    this.started?.join.cancel()
    this.process.leave()
    await this.timers.wait(500)
    this.end()
  }

  end(): void {
    this.isOver = true
    this.onEnd(undefined)
    if (this.started !== undefined) this.sim.world.end(this.id)
    this.sim.nodes.delete(this.id)
  }

  async respond(name: string, body: unknown, nodeId: string): Promise<unknown> {
    const all = [...this.handlers, ...this.features.flatMap(({ handlers = [] }) => handlers)]
    const known = all.find((handler) => handler.name === name)
    assert(known !== undefined, `a handler for ${name}`)
    return known.run(body, { nodeId })
  }

  /** The ids of the events that wait for the webhook now. */
  async waiting(): Promise<string[]> {
    const events = await this.respond('webhook-events', { of: getWebhookKey(WEBHOOK), from: 0 }, '')
    return (events as { id: string }[]).map(({ id }) => id)
  }

  private async join(addresses: readonly string[]): Promise<void> {
    const { sim, timers, logger } = this
    const process = sim.world.start(this.id, addresses, this.machine.skewMs + sim.skippedMs, {
      lookUp: (joinAddress) => void timers.after(1, () => join.resolveAndContact(joinAddress)),
      event: (event) => {
        if (event.type === 'joined') join.recordPeer(event.address)
        sim.wake()
      },
    })
    const { gossiper, table } = process
    const visits = new InitialSync({
      cluster: gossiper.cluster,
      table,
      isOutdated: () => false,
      probe: async (address) => sim.survey(this, address),
      catchUp: async (nodeId) => (join.isSyncing ? this.catchUp(nodeId) : undefined),
      sleep: async (delayMs) => timers.wait(delayMs),
    })
    const place = parseHostPort(this.address) as HostPort
    const join: ClusterJoin = new ClusterJoin({
      config: {
        join: addresses,
        joinTimeoutMs: JOIN_TIMEOUT_MS,
        abortIfJoinFails: true,
      },
      needsRecords: this.records.needsPeers,
      addresses: { boundAddress: place, advertised: place },
      contactPeers: (found, nowMs) => gossiper.contact(found, nowMs),
      syncFrom: async (address) => visits.syncFrom(address),
      findRefusal: () => undefined,
      getIdConflict: () => gossiper.idHolder && 'the id is taken',
      timers,
      logger,
    })
    this.started = { process, join }
    this.state = 'joining'
    this.watch.joins(this)
    for (const [key, value] of GOSSIPED_FEATURES) this.advertise(key, value)
    this.records.start()
    await join.wait()
    gossiper.bootstrap()
    await this.records.finishStartup()
  }

  private async catchUp(nodeId: string): Promise<void> {
    const source = this.sim.nodes.get(nodeId)
    await this.records.catchUp(nodeId)
    if (source?.state === 'serving' || source?.state === 'stopping') this.informants.add(source)
  }

  private advertise(key: string, value: string): void {
    const { gossiper, table, nowMs } = this.process
    gossiper.upsertLocal(key, value)
    table.upsertKey(this.id, key, value, nowMs)
  }
}
