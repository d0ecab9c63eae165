import { randomBytes } from 'node:crypto'
import { once, EventEmitter } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { onTestFinished } from 'vitest'
import type { EventDocument } from '#server/base/events/event.ts'
import { bodyOf } from '../http/http-client.ts'
import { HttpService } from '../http/http-service.ts'

/** A webhook receiver that records the events that it accepts. */
export class TestReceiver {
  readonly secret = `whsec_${randomBytes(32).toString('base64')}`
  readonly events: EventDocument[] = []
  /** The deliveries that it rejected. */
  readonly refused: EventDocument[] = []
  /** While it is down, it responds 503. */
  isUp = true
  port = 0
  private readonly news = new EventEmitter<{ event: [] }>()

  static async start(): Promise<TestReceiver> {
    const receiver = new TestReceiver()
    const service = await HttpService.start(async (request, response) => {
      const isAccepted = await receiver.take(request)
      response.writeHead(isAccepted ? 204 : 503).end()
    })
    onTestFinished(async () => service.close())
    receiver.port = service.port
    return receiver
  }

  /** The configuration file of a node that sends `types` here. */
  yaml(types: readonly string[], settings = ''): string {
    const webhook = {
      url: `http://127.0.0.1:${this.port}/piko`,
      secret: this.secret,
      events: types,
    }
    return `webhooks: [${JSON.stringify(webhook)}]\n${settings}`
  }

  /** `type subject` of each event, in order. */
  get summary(): string[] {
    return this.events.map(({ type, subject }) => `${type} ${subject}`)
  }

  /** Resolves when it has accepted an event that `isWanted`, past or future. */
  async event(isWanted: (event: EventDocument) => boolean): Promise<EventDocument> {
    for (;;) {
      const event = this.events.find(isWanted)
      if (event !== undefined) return event
      await once(this.news, 'event')
    }
  }

  private async take(request: IncomingMessage): Promise<boolean> {
    const event = JSON.parse((await bodyOf(request)).toString()) as EventDocument
    const { isUp } = this
    if (isUp) this.events.push(event)
    else this.refused.push(event)
    this.news.emit('event')
    return isUp
  }
}
