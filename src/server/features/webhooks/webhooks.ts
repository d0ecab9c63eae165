import type { Logger } from '#io/log/logger.ts'
import type { GaugeReading, Metrics } from '#io/metrics/metrics.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import type { Calls, CallHandler } from '../../cluster/rpc/call.ts'
import type { EventBus } from '../../base/events/event-bus.ts'
import { matchesFilter } from '../../base/events/event-filter.ts'
import { type PikoEvent, parseEvent } from '../../base/events/event.ts'
import type { NodeOrder } from '../../cluster/rpc/node-order.ts'
import { PeerLists } from '../../cluster/rpc/peer-lists.ts'
import { waitForEventFlush } from '../../base/events/last-events.ts'
import type { ServerConfig } from '../../settings.ts'
import { definePrimaryFeature } from '../feature.ts'
import { SavedState, type SavedStateOptions } from '../saved-state.ts'
import type { WebhookConfig } from './settings.ts'
import { WebhookReceiver } from './webhook-receiver.ts'
import { Webhook, getWebhookKey, type WebhookDeps } from './webhook.ts'

const TICK_MS = 500

/** The message that tells peers that an event has been delivered to a webhook or dropped. */
interface SettledMessage {
  readonly webhook: string
  readonly id: string
}

interface WebhooksOptions extends WebhookDeps, Pick<SavedStateOptions, 'stateDir' | 'openFile'> {
  readonly calls: Calls
  readonly bus: EventBus
  readonly nodeOrder: NodeOrder
  readonly metrics: Metrics
  readonly logger: Logger
}

/**
 * Manages a node's webhooks. Every node queues the undelivered events. The oldest node (the leader)
 * sends them and notifies its peers of each delivery, so that another node can take over if the
 * leader dies:
 *
 *     event ─▶ bus of each node ─▶ queue ──the oldest node──▶ receiver
 *                                    ▲                           │ 2xx
 *                                    └── "webhook-settled" ◀─────┘
 *
 * For anti-entropy, a node merges in the queues of new peers and of peers whose queues differ. At
 * startup it also restores its own queue from `state_dir`.
 */
export class Webhooks {
  readonly handlers: readonly CallHandler[]
  private readonly options: WebhooksOptions
  private readonly peerLists: PeerLists<SettledMessage>
  private readonly webhooks = new Map<string, Webhook>()
  private readonly savedState: SavedState
  private readonly counters
  private readonly cancelTimer: () => void

  constructor(options: WebhooksOptions) {
    this.options = options
    const { bus, metrics } = options
    this.peerLists = new PeerLists({
      ...options,
      updates: {
        name: 'webhook-settled',
        onMessage: (message) => {
          const { webhook, id } = (message ?? {}) as Partial<SettledMessage>
          if (typeof webhook === 'string') this.onSettledByPeer([id], webhook)
        },
      },
      digest: { name: 'webhook-digest', getIds: () => this.getQueuedIds() },
      keys: () => this.webhooks.keys(),
      lists: [
        {
          name: 'webhook-settled-ids',
          items: (key) => this.webhooks.get(key)?.queue.settledIds(),
          merge: (ids, key) => this.onSettledByPeer(ids, key),
        },
        {
          name: 'webhook-events',
          items: (key) => this.webhooks.get(key)?.queue.events(),
          merge: (events, key) => this.addMissed(events, key),
        },
      ],
    })
    this.handlers = this.peerLists.handlers
    this.savedState = new SavedState({
      ...options,
      name: 'webhooks.json',
      getContent: () => this.buildSavedState(),
    })
    bus.subscribe((event) => this.add(event))
    this.counters = createCounters(metrics)
    metrics.gauge(
      'piko_webhooks_waiting_events',
      'Number of events queued for a webhook. The `webhook` label is the host of the ' +
        "webhook's URL.",
      () => this.getQueueSizesByHost(),
    )
    this.cancelTimer = options.timers.every(TICK_MS, () => this.tick())
  }

  /**
   * On shutdown, the last node of a cluster tries to deliver its queued events. Any other node
   * leaves them to its peers.
   */
  async flush(): Promise<void> {
    const countQueued = () =>
      [...this.webhooks.values()].reduce((sum, { queue }) => sum + queue.size, 0)
    const { nodeOrder, timers, stateDir, logger } = this.options
    if (nodeOrder.peers().length === 0) {
      await waitForEventFlush(() => countQueued() === 0, timers)
      if (stateDir === '' && countQueued() > 0) {
        logger.warn('undelivered webhook events dropped at shutdown; set state_dir to keep them', {
          count: countQueued(),
        })
      }
    }
    await this.savedState.close()
  }

  /** Applies the configured webhooks. Unchanged webhooks keep their queued events. */
  reload({ webhooks: configs }: Pick<ServerConfig, 'webhooks'>): void {
    const configsByKey = new Map(configs.map((config) => [getWebhookKey(config), config]))
    for (const [key, webhook] of this.webhooks) {
      if (configsByKey.has(key)) continue
      webhook.close()
      this.webhooks.delete(key)
      this.savedState.markChanged()
    }
    for (const [key, config] of configsByKey) {
      const webhook = this.webhooks.get(key)
      if (webhook === undefined) this.webhooks.set(key, this.create(key, config))
      else webhook.reload(config)
    }
  }

  /** Loads the events that were still queued when the node stopped. */
  async load(): Promise<void> {
    const { waiting: savedQueues } = await this.savedState.load()
    for (const key of this.webhooks.keys()) {
      const events = (savedQueues as Readonly<Record<string, unknown>> | null | undefined)?.[key]
      if (Array.isArray(events)) this.addMissed(events, key)
    }
  }

  async restore(): Promise<void> {
    if (this.webhooks.size > 0) await this.peerLists.tick()
  }

  close(): void {
    this.cancelTimer()
    for (const webhook of this.webhooks.values()) webhook.close()
  }

  private create(key: string, config: WebhookConfig): Webhook {
    const { host } = new URL(config.url)
    return new Webhook({
      ...this.options,
      config,
      onSettled: ({ id }) => this.peerLists.updates.send({ webhook: key, id }),
      onQueueChanged: () => this.savedState.markChanged(),
      counters: {
        sent: this.counters.sent.withLabels(host),
        failed: this.counters.failed.withLabels(host),
        dropped: this.counters.dropped.withLabels(host),
      },
    })
  }

  /** Returns the contents of the state file: the queued events, by webhook key. */
  private buildSavedState(): object {
    const queuedEventLists = Array.from(
      this.webhooks,
      ([key, { queue }]) => [key, [...queue.events()]] as const,
    )
    return { waiting: Object.fromEntries(queuedEventLists) }
  }

  private getQueuedIds(): string[] {
    // A prefix of the key is enough to distinguish a node's webhooks.
    return [...this.webhooks].flatMap(([key, { queue }]) =>
      Array.from(queue.events(), ({ id }) => key.slice(0, 8) + id),
    )
  }

  /** Sums the queue sizes by URL host, since several webhooks may use the same host. */
  private getQueueSizesByHost(): GaugeReading {
    const sizes = new Map<string, number>()
    for (const { host, queue } of this.webhooks.values()) {
      sizes.set(host, (sizes.get(host) ?? 0) + queue.size)
    }
    return Array.from(sizes, ([webhook, value]) => ({ labels: { webhook }, value }))
  }

  private add(event: PikoEvent): void {
    for (const { config, queue } of this.webhooks.values()) {
      if (matchesFilter(event, config)) queue.add(event, this.options.timers.nowMs())
    }
  }

  private addMissed(items: readonly unknown[], key: string): void {
    const events = items.map(parseEvent).filter((event) => event !== undefined)
    this.webhooks.get(key)?.queue.addMissed(events, this.options.timers.nowMs())
  }

  private onSettledByPeer(ids: readonly unknown[], key: string): void {
    for (const id of ids) if (typeof id === 'string') this.webhooks.get(key)?.queue.markSettled(id)
  }

  private tick(): void {
    if (this.webhooks.size === 0) return
    const nowMs = this.options.timers.nowMs()
    void this.peerLists.tick()
    const isOldest = this.options.nodeOrder.rank === 0
    for (const { queue } of this.webhooks.values()) {
      queue.setLeader(isOldest, nowMs)
      queue.tick(nowMs)
    }
  }
}

export const webhooks = definePrimaryFeature({
  build: ({ config, events: bus, calls, metrics, logger }, primary) => {
    const manager = new Webhooks({
      bus,
      calls,
      nodeOrder: primary.nodeOrder,
      metrics,
      logger: logger.child('events'),
      stateDir: config.stateDir,
      timers: SYSTEM_TIMERS,
      random: Math.random,
      createReceiver: (url) => new WebhookReceiver(url),
      isDurable: (event) => primary.features.isEventDurable?.(event) ?? true,
    })
    manager.reload(config)
    return manager
  },
})

/** Creates the delivery counters, labelled by the host of the webhook URL. */
function createCounters(metrics: Metrics) {
  return {
    sent: metrics.counterFamily(
      'piko_webhooks_sent_total',
      'Events that a webhook accepted from this node.',
      ['webhook'],
    ),
    failed: metrics.counterFamily(
      'piko_webhooks_failed_total',
      'Failed requests to a webhook. They are retried for an hour.',
      ['webhook'],
    ),
    dropped: metrics.counterFamily(
      'piko_webhooks_dropped_total',
      'Events dropped without being delivered to a webhook. Causes: delivery kept failing ' +
        'for an hour, the webhook responded with 410, or the queue was full.',
      ['webhook'],
    ),
  }
}
