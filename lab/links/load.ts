import { Agent, request } from 'node:http'
import type { ClientRequest, RequestOptions } from 'node:http'
import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { peakRssBytes } from '../process-usage.ts'
import { headersOf } from '../readiness.ts'
import { ENDPOINT_HEADER } from './path.ts'
import type { Path } from './path.ts'
import { isSlow } from './rows.ts'
import type { Row } from './rows.ts'
import { ENDLESS, pour } from './service.ts'

/** What a trial has measured. */
export interface Figures {
  /** Bytes per second of all transfers, after the ramp. */
  readonly rate?: number
  /** The same from the first request on. */
  readonly rateWithRamp?: number
  /** The times of the small requests after the ramp, in rising order. */
  readonly smallMs?: readonly number[]
  /** The peak resident memory of the node and of the agent. */
  readonly peakBytes?: readonly number[]
  /** The first thing that failed. */
  readonly failure?: string | undefined
}

/** The share of a trial's time that counts as the ramp. */
const RAMP_SHARE = 1 / 4
const SMALL_PAUSE_MS = 200
const READER_COUNT = 1_000
const READERS_ARRIVE_MS = 60_000
/** More at once could overflow the queues of listening ports. */
const READERS_ARRIVING_MAX = 100

/** The load of a row on a path. Its connections end with the process. */
export class Load {
  private readonly path: Path
  private readonly row: Row
  private readonly smallMs: number[] = []
  private downloadedBytes = 0
  private failure: string | undefined

  constructor(path: Path, row: Row) {
    this.path = path
    this.row = row
  }

  async measure(): Promise<Figures> {
    return this.row.load === 'readers' ? this.readers() : this.transfers()
  }

  private async transfers(): Promise<Figures> {
    const { load, seconds } = this.row
    const downloads = load === 'crowd' ? 8 : Number(load !== 'upload')
    const uploads = load === 'upload' || load === 'both-ways'
    const start = this.counts()
    for (let count = 0; count < downloads; count += 1) this.download()
    if (uploads) pour(this.send('upload', { method: 'POST', headers: ENDLESS }))
    await delay(seconds * 1_000 * RAMP_SHARE)
    const ramp = this.counts()
    const ended = delay(seconds * 1_000 * (1 - RAMP_SHARE))
    await (isSlow(this.row) ? this.askUntil(ended) : ended)
    const end = this.counts()
    if (downloads > 0 && end.down === ramp.down) this.failure ??= 'the download stalled'
    if (uploads && end.up === ramp.up) this.failure ??= 'the upload stalled'
    if (this.path.service.hasCutTransfer) this.failure ??= 'a transfer was cut'
    const rateSince = ({ down, up, atMs }: typeof end): number =>
      ((end.down + end.up - down - up) * 1_000) / (end.atMs - atMs)
    return {
      rate: rateSince(ramp),
      rateWithRamp: rateSince(start),
      smallMs: this.smallMs.toSorted((a, b) => a - b),
      failure: this.failure,
    }
  }

  private async readers(): Promise<Figures> {
    const { port, processes, service } = this.path
    const deadlineMs = performance.now() + READERS_ARRIVE_MS
    const arrived = async (count: number): Promise<void> => {
      while (service.downloadCount < count && performance.now() < deadlineMs) await delay(10)
    }
    for (let count = 0; count < READER_COUNT; count += 1) {
      await arrived(count - READERS_ARRIVING_MAX)
      const socket = connect(port, '127.0.0.1').pause()
      socket.on('error', ({ message }) => (this.failure ??= `reader: ${message}`))
      socket.write(`GET /endless HTTP/1.1\r\nHost: localhost\r\n${ENDPOINT_HEADER}\r\n\r\n`)
    }
    await arrived(READER_COUNT)
    await delay(this.row.seconds * 1_000)
    const served = service.downloadCount
    if (served < READER_COUNT) this.failure ??= `only ${served} readers reached the service`
    return { peakBytes: processes.map(({ pid }) => peakRssBytes([pid])), failure: this.failure }
  }

  private counts() {
    const [down, up] = [this.downloadedBytes, this.path.service.uploadedBytes]
    return { down, up, atMs: performance.now() }
  }

  private download(): void {
    const sent = this.send('download', { path: '/endless' }).end()
    sent.on('response', (response) => {
      response.on('data', ({ length }: Buffer) => (this.downloadedBytes += length))
    })
  }

  /** Sends small requests on a kept connection, one after the other. */
  private async askUntil(ended: Promise<void>): Promise<void> {
    const agent = new Agent({ keepAlive: true })
    const over = ended.then(() => 'over')
    do {
      const startMs = performance.now()
      const sent = this.send('small request', { path: '/100', agent }).end()
      sent.on('response', (response) => response.resume())
      const outcome = await Promise.race([over, new Promise((done) => sent.once('close', done))])
      const tookMs = performance.now() - startMs
      // A request that is still open counts if it is the slowest already.
      if (outcome !== 'over' || tookMs > Math.max(...this.smallMs)) this.smallMs.push(tookMs)
    } while ((await Promise.race([over, delay(SMALL_PAUSE_MS)])) !== 'over')
  }

  private send(what: string, options: RequestOptions & { headers?: object }): ClientRequest {
    const headers = Object.assign(headersOf(ENDPOINT_HEADER), options.headers)
    const fail = (why: string): void => void (this.failure ??= `${what}: ${why}`)
    return request({ host: '127.0.0.1', port: this.path.port, agent: false, ...options, headers })
      .on('error', ({ message }) => fail(message))
      .on('response', (response) => {
        if (response.statusCode !== 200) fail(`status ${response.statusCode}`)
        response.on('error', ({ message }) => fail(message))
      })
  }
}
