import { createHash } from 'node:crypto'
import type { Logger } from '#io/log/logger.ts'
import type { Counter } from '#io/metrics/counter.ts'
import { describeError } from '#std/errors.ts'
import type { Random } from '#std/prng.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { toEventDocument, type PikoEvent } from '../../base/events/event.ts'
import type { WebhookConfig } from './settings.ts'
import {
  WebhookQueue,
  type DropReason,
  type DeliveryOutcome,
  type WebhookQueueCallbacks,
} from './webhook-queue.ts'
import { classifyResponse, type WebhookReceiver, type WebhookResponse } from './webhook-receiver.ts'
import { buildSignatureHeaders } from './webhook-signature.ts'

/** A webhook's system dependencies, which tests can replace. */
export interface WebhookDeps {
  readonly timers: Timers
  readonly random: Random
  readonly createReceiver: (url: URL) => Receiver
  readonly isDurable: (event: PikoEvent) => boolean
}

type Receiver = Pick<WebhookReceiver, 'post' | 'close'>

export interface WebhookOptions extends WebhookDeps {
  readonly config: WebhookConfig
  readonly logger: Logger
  /**
   * Notifies peers that the event has been delivered or dropped, so that they can remove it from
   * their queues.
   */
  readonly onSettled: (event: PikoEvent) => void
  /** Called when the queued events have changed. */
  readonly onQueueChanged: () => void
  readonly counters: Readonly<Record<'sent' | 'failed' | 'dropped', Counter>>
}

/** One configured webhook: its queue, and delivery to its receiver. */
export class Webhook implements WebhookQueueCallbacks {
  readonly queue: WebhookQueue
  readonly host: string
  config: WebhookConfig
  private readonly options: WebhookOptions
  private readonly receiver: Receiver
  private isFailing = false

  constructor(options: WebhookOptions) {
    const url = new URL(options.config.url)
    this.options = options
    this.config = options.config
    this.host = url.host
    this.receiver = options.createReceiver(url)
    this.queue = new WebhookQueue(this, options.random)
  }

  reload(config: WebhookConfig): void {
    this.config = config
    this.queue.enable()
  }

  send(event: PikoEvent): void {
    const body = JSON.stringify(toEventDocument(event))
    const timestampSeconds = Math.floor(this.options.timers.wallClockMs() / 1_000)
    const message = { id: event.id, timestampSeconds, body }
    this.receiver.post(body, buildSignatureHeaders(message, this.config.secret.reveal())).then(
      (response) => this.onResponse(event, response),
      (error: unknown) =>
        this.onDeliveryResult(event, { kind: 'failed', retryAfterMs: 0 }, describeError(error)),
    )
  }

  isDurable(event: PikoEvent): boolean {
    return this.options.isDurable(event)
  }

  onSettled(event: PikoEvent): void {
    this.options.onSettled(event)
  }

  onQueueChanged(): void {
    this.options.onQueueChanged()
  }

  onDropped({ id, type, subject }: PikoEvent, reason: DropReason): void {
    const { logger, counters } = this.options
    counters.dropped.inc()
    const logFields = { webhook: this.host, event: type, subject, id }
    logger[reason === 'gone' ? 'debug' : 'error'](DROP_MESSAGES[reason], logFields)
  }

  close(): void {
    this.receiver.close()
  }

  private onResponse(event: PikoEvent, response: WebhookResponse): void {
    const reason = `the receiver responded with status ${response.status}`
    this.onDeliveryResult(
      event,
      classifyResponse(response, this.options.timers.wallClockMs()),
      reason,
    )
  }

  private onDeliveryResult(event: PikoEvent, outcome: DeliveryOutcome, reason: string): void {
    const { logger, counters } = this.options
    const logFields = { webhook: this.host, id: event.id, reason }
    if (outcome.kind === 'accepted') {
      counters.sent.inc()
      if (this.isFailing) logger.info('webhook accepts events again', { webhook: this.host })
    } else if (outcome.kind === 'gone') {
      counters.failed.inc()
      logger.error(
        'webhook responded with 410 Gone; it is disabled until the configuration is reloaded',
        logFields,
      )
    } else {
      counters.failed.inc()
      // Warn only once until the receiver recovers, since an hour of retries would flood the log.
      logger[this.isFailing ? 'debug' : 'warn'](
        'webhook did not accept an event; retrying',
        logFields,
      )
    }
    this.isFailing = outcome.kind !== 'accepted'
    this.queue.onDeliveryResult(event, outcome, this.options.timers.nowMs())
  }
}

const DROP_MESSAGES = {
  expired: 'event dropped: the webhook did not accept it within an hour',
  full: 'event dropped: the webhook queue is full',
  gone: 'event dropped: the webhook responded with 410 Gone',
} as const

/**
 * Returns a key that identifies the webhook on all nodes without revealing its URL, which may
 * contain a password.
 */
export function getWebhookKey({ url, events, tenants }: WebhookConfig): string {
  return createHash('sha256')
    .update(JSON.stringify([url, events, tenants]))
    .digest('base64url')
}
