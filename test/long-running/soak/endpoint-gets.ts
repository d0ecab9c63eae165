import { Agent, request as openRequest } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { causeOf } from './loads.ts'
import type { Ticker } from '../ticker.ts'

/** A GET without a 200. */
export interface FailedGet {
  readonly endpoint: string
  readonly startedMs: number
  readonly endedMs: number
  readonly cause: string
}

/** Longer than any permitted silence of a node. */
const TIMEOUT_MS = 30_000

/** Sends GETs at a constant rate, to each endpoint in turn. */
export class EndpointGets {
  private readonly port: number
  private readonly endpoints: readonly string[]
  private readonly agent = new Agent({ keepAlive: true })
  private readonly pending = new Set<Promise<void>>()
  private isStopped = false
  private readonly failures: FailedGet[] = []
  sentCount = 0

  /** `port` is that of a balancer on the loopback. */
  constructor(port: number, endpoints: readonly string[]) {
    this.port = port
    this.endpoints = endpoints
  }

  /** Resolves after `stop`, when every GET has ended. */
  async run(rate: number, ticker: Ticker): Promise<void> {
    const startedMs = performance.now()
    while (!this.isStopped) {
      const dueCount = ((performance.now() - startedMs) / 1_000) * rate
      while (this.sentCount < dueCount) this.send()
      await ticker.after(0)
    }
    await Promise.all(this.pending)
    this.agent.destroy()
  }

  stop(): void {
    this.isStopped = true
  }

  /** Resolves when all pending GETs have ended. */
  async settled(): Promise<void> {
    await Promise.all(this.pending)
  }

  /** Returns the failures since the last call. */
  takeFailures(): FailedGet[] {
    return this.failures.splice(0)
  }

  private send(): void {
    const endpoint = this.endpoints[this.sentCount % this.endpoints.length] as string
    this.sentCount += 1
    const one: Promise<void> = this.attempt(endpoint).finally(() => this.pending.delete(one))
    this.pending.add(one)
  }

  private async attempt(endpoint: string): Promise<void> {
    const startedMs = performance.now()
    const cause = await this.get(endpoint).then(
      (status) => (status === 200 ? undefined : `status ${status}`),
      causeOf,
    )
    if (cause === undefined) return
    this.failures.push({ endpoint, startedMs, endedMs: performance.now(), cause })
  }

  private async get(endpoint: string): Promise<number | undefined> {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const sent = openRequest({
        host: '127.0.0.1',
        port: this.port,
        path: '/fast',
        agent: this.agent,
        headers: { 'x-piko-endpoint': endpoint },
        signal: AbortSignal.timeout(TIMEOUT_MS),
      })
      sent.once('response', resolve)
      sent.once('error', reject)
      sent.end()
    })
    for await (const chunk of response) void chunk
    return response.statusCode
  }
}
