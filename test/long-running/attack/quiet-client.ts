import { randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { Client } from './client.ts'
import type { ClientOptions } from './client.ts'
import type { Services } from './services.ts'

const EVERY_MS = 25
const BODY = Buffer.alloc(20_000)

/** A request that takes longer has failed. */
const REQUEST_TIMEOUT_MS = 5_000

/**
 * A download falls behind while the agent is busy with a flood's TLS handshakes, and catches up
 * after them. That takes as long as the machine needs, so this only detects a hang.
 */
const DOWNLOAD_END_TIMEOUT_MS = 30_000

type Method = 'GET' | 'POST'

/** A client that sends small requests at a constant rate, independent of earlier responses. */
export class QuietClient {
  /** One line for each failure. */
  readonly failures: string[] = []
  private readonly durationsMs: Record<Method, number[]> = { GET: [], POST: [] }
  private readonly client: Client
  private readonly options: ClientOptions
  private readonly pending: Promise<void>[] = []
  private timer: NodeJS.Timeout | undefined
  private endDownload = async (): Promise<void> => {}

  constructor(options: ClientOptions) {
    this.options = options
    this.client = new Client(options)
  }

  get requests(): number {
    return this.pending.length
  }

  /** The median of its GETs or that of its POSTs, whichever is worse. */
  get medianMs(): number {
    const median = (all: number[]) => all.toSorted((a, b) => a - b)[all.length >> 1] ?? 0
    return Math.max(...Object.values(this.durationsMs).map(median))
  }

  /** Sends requests with these methods in turn, until `stop`. */
  start(methods: readonly Method[]): void {
    this.timer = setInterval(() => {
      this.pending.push(this.ask(methods[this.requests % methods.length] as Method))
    }, EVERY_MS)
  }

  /** Begins a download that lasts until `stop`, and must end whole. Resolves with its head. */
  async download(services: Services): Promise<void> {
    const id = randomUUID()
    await this.check('download', async () => {
      const received = lengthOf(await this.client.open(`/download?${id}`))
      this.endDownload = async () =>
        this.check(
          'download',
          async () => {
            const sent = await services.ask<number>(`/end?${id}`)
            if ((await received) !== sent) throw new Error('not whole')
          },
          DOWNLOAD_END_TIMEOUT_MS,
        )
    })
  }

  /** Resolves when all requests have ended. */
  async stop(): Promise<void> {
    clearInterval(this.timer)
    await Promise.all([...this.pending, this.endDownload()])
    this.client.close()
  }

  private async ask(method: Method): Promise<void> {
    const sentMs = performance.now()
    await this.check(method, async () => {
      const { headers } = await this.client.exchange(method === 'POST' ? { body: BODY } : {})
      // A row with this header is about connections of HTTP/2, and says nothing without them.
      const needsHttp2 = this.options.headers?.['te'] === 'trailers'
      if (needsHttp2 && headers['x-protocol'] !== 'HTTP/2.0') throw new Error('not by HTTP/2')
    })
    this.durationsMs[method].push(performance.now() - sentMs)
  }

  private async check(
    what: string,
    action: () => Promise<void>,
    timeoutMs?: number,
  ): Promise<void> {
    await withTimeout(action(), timeoutMs).catch(({ message }: Error) => {
      this.failures.push(`${what} of ${this.options.endpoint}: ${message}`)
    })
  }
}

/** Rejects when the promise is not settled in time. */
export async function withTimeout<Result>(
  promise: Promise<Result>,
  ms = REQUEST_TIMEOUT_MS,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const giveUp = () => reject(new Error(`no end within ${ms / 1_000} s`))
    AbortSignal.timeout(ms).addEventListener('abort', giveUp)
    promise.then(resolve, reject)
  })
}

/** The length of the body; NaN if it broke off. */
async function lengthOf(response: IncomingMessage): Promise<number> {
  const add = (sum: number, piece: Buffer) => sum + piece.length
  return response.reduce(add, 0).catch(() => Number.NaN)
}
