import { connect } from 'node:http2'
import type { ClientHttp2Session, Settings } from 'node:http2'
import { createConnection } from 'node:net'
import type { Socket } from 'node:net'
import { Ticker } from '../ticker.ts'
import { Client } from './client.ts'
import type { ClientOptions } from './client.ts'
import type { Ports } from './layout.ts'

/** Event counts, by event name. */
export type Tally = Readonly<Record<string, number>>

/** The attacker's configuration. Its requests go to `port`. */
export interface AttackerConfig extends ClientOptions {
  readonly row: string
  readonly ports: Ports
}

/** Generates the load of one cell, in a child process. Its connections close when it exits. */
export class Attacker {
  readonly config: AttackerConfig
  readonly client: Client
  readonly ticker = new Ticker()
  readonly tally: Record<string, number> = {}
  private readonly failures: string[] = []
  private readonly lastSteps: (() => Promise<void>)[] = []

  constructor(config: AttackerConfig) {
    this.config = config
    this.client = new Client(config)
  }

  /** Counts an event that the row's `minCounts` can require. */
  count(what: string): void {
    this.tally[what] = (this.tally[what] ?? 0) + 1
  }

  /** Records an error that fails the cell. */
  readonly fail = ({ message }: Error): void => {
    this.failures.push(`the attacker's own request: ${message}`)
  }

  /** Runs `atOnce` concurrent loops of an action and a pause. Errors are expected and ignored. */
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

  /** Opens an HTTP/2 connection. */
  http2(settings: Settings = {}): ClientHttp2Session {
    const { port, address, endpoint } = this.config
    const dial = (): Socket => createConnection({ host: '127.0.0.1', port, localAddress: address })
    const options = { settings, createConnection: dial }
    return connect(`http://${endpoint}.piko.test`, options).on('error', () => {})
  }

  /** Runs the `atEnd` steps. Returns the failures of requests that should have succeeded. */
  async end(): Promise<readonly string[]> {
    await Promise.all(this.lastSteps.map(async (step) => step().catch(this.fail)))
    return this.failures
  }
}
