import { randomUUID } from 'node:crypto'
import { setTimeout as wait } from 'node:timers/promises'
import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { Logger } from '../../log/logger.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { CertificateWatch } from '../certificates/certificate-watch.ts'
import { ClusterEvents } from '../features/event-feed/cluster-events.ts'
import type { EventBus } from '../events/event-bus.ts'
import { EventLog } from '../features/event-feed/event-log.ts'
import { NodeOrder } from '../calls/node-order.ts'
import { EventSharing } from '../features/event-feed/event-sharing.ts'
import type { Membership } from '../peers/membership.ts'
import { EventView } from '../features/event-feed/event-view.ts'
import type { PortTls } from '../certificates/port-tls.ts'
import type { NodeCalls } from '../calls/node-calls.ts'
import type { ServerConfig } from '../settings.ts'
import { Webhooks } from '../features/webhooks/webhooks.ts'

export interface NodeEventsOptions {
  readonly config: Pick<ServerConfig, 'events' | 'webhooks'>
  readonly bus: EventBus
  readonly table: ClusterTable
  readonly membership: Membership
  readonly calls: NodeCalls
  readonly tls: PortTls
  readonly metrics: Metrics
  readonly logger: Logger
}

/** How long a node that stops waits until the others, or the webhooks, have its last events. */
const FLUSH_MS = 1_000
const FLUSH_CHECK_MS = 20

/**
 * What a node does with events:
 *
 *     sources ─▶ bus ─┬─▶ log                the last events, for readers of the API
 *                ▲    ├─▶ other nodes        and theirs come back the same way
 *                └────┴─▶ webhooks
 */
export class NodeEvents {
  /** For readers of the API. */
  readonly view: EventView
  private readonly order: NodeOrder
  private readonly sharing: EventSharing
  private readonly cluster: ClusterEvents
  private readonly certificates: CertificateWatch
  private readonly webhooks: Webhooks

  constructor({ config, bus, table, membership, calls, tls, ...shown }: NodeEventsOptions) {
    this.order = new NodeOrder({
      nodeId: bus.nodeId,
      nodes: () => table.nodes(),
      startOf: (nodeId) => membership.core?.cluster.node(nodeId)?.generation,
    })
    const log = new EventLog(randomUUID().slice(0, 8))
    const { order } = this
    const others = {
      calls,
      peers: () => order.peers().map(({ id }) => id),
      mayReturn: (nodeId: string) => (table.node(nodeId)?.status ?? 'left') !== 'left',
    }
    this.sharing = new EventSharing({ ...others, bus, log })
    this.view = new EventView(bus, log)
    this.cluster = new ClusterEvents({ table, bus, calls, order, settleMs: config.events.settleMs })
    this.certificates = new CertificateWatch(bus, () => tls.expiries())
    this.webhooks = new Webhooks({ ...others, ...shown, bus, order })
    this.webhooks.configure(config.webhooks)
  }

  /** Begins to report, once this node has met the others. */
  async start(): Promise<void> {
    await this.cluster.begin()
    this.sharing.start()
    this.certificates.start()
    const [oldest] = this.order.peers()
    if (oldest === undefined) return
    await this.sharing.catchUp(oldest.id)
    await this.webhooks.catchUp(oldest.id)
  }

  reload({ webhooks }: Pick<ServerConfig, 'webhooks'>): void {
    this.webhooks.configure(webhooks)
  }

  /** Resolves when the other nodes have the last events or, without any, the webhooks; or late. */
  async flush(): Promise<void> {
    const hasOthers = this.order.peers().length > 0
    for (const endMs = performance.now() + FLUSH_MS; performance.now() < endMs;) {
      if (!this.sharing.isBusy && (hasOthers || this.webhooks.isIdle)) return
      await wait(FLUSH_CHECK_MS)
    }
  }

  close(): void {
    this.cluster.close()
    this.certificates.stop()
    this.webhooks.close()
  }
}
