import { connect } from 'node:http2'
import type { ClientHttp2Session, Settings } from 'node:http2'
import { createConnection } from 'node:net'
import type { Socket } from 'node:net'
import { Ticker } from '../ticker.ts'
import { Client } from './client.ts'
import type { ClientOptions } from './client.ts'
import type { Ports } from './layout.ts'

/** How often each thing has happened. */
export type Tally = Readonly<Record<string, number>>

/** What a noisy party is told. `port` is where its requests go. */
export interface Orders extends ClientOptions {
  readonly row: string
  readonly ports: Ports
}

/** The noisy party of one cell, in a process of its own. Its connections end with the process. */
export class Party {
  readonly orders: Orders
  readonly client: Client
  readonly ticker = new Ticker()
  readonly tally: Record<string, number> = {}
  private readonly failures: string[] = []
  private readonly lastSteps: (() => Promise<void>)[] = []

  constructor(orders: Orders) {
    this.orders = orders
    this.client = new Client(orders)
  }

  /** Notes something that the row's proof can ask for. */
  count(what: string): void {
    this.tally[what] = (this.tally[what] ?? 0) + 1
  }

  /** Makes the cell a miss. */
  readonly fail = ({ message }: Error): void => {
    this.failures.push(`the noisy party's own request: ${message}`)
  }

  /** Repeats an action, so many at once, each with a pause after it. Its failures are expected. */
  repeat({ atOnce = 1, pauseMs = 0 }, action: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      await action().catch(() => {})
      void this.ticker.after(pauseMs).then(loop)
    }
    for (let i = 0; i < atOnce; i++) void loop()
  }

  /** Runs a step when the time is up, while the quiet clients go on. It has to succeed. */
  atEnd(step: () => Promise<void>): void {
    this.lastSteps.push(step)
  }

  /** Opens a connection of HTTP/2. */
  http2(settings: Settings = {}): ClientHttp2Session {
    const { port, address, endpoint } = this.orders
    const dial = (): Socket => createConnection({ host: '127.0.0.1', port, localAddress: address })
    const options = { settings, createConnection: dial }
    return connect(`http://${endpoint}.piko.test`, options).on('error', () => {})
  }

  /** Runs the last steps. Returns the failures of requests that have a right to succeed. */
  async end(): Promise<readonly string[]> {
    await Promise.all(this.lastSteps.map(async (step) => step().catch(this.fail)))
    return this.failures
  }
}
