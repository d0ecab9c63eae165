import { setTimeout as delay } from 'node:timers/promises'

/** How long a client waits for its response. */
export const DEADLINE_MS = 2_000

export type OnOutcome = (isSuccess: boolean) => void

export interface LoadClient {
  /** Sends one request. Returns a function that abandons it. */
  send(onOutcome: OnOutcome): () => void
  close(): void
}

interface SentRequest {
  readonly startedAtMs: number
  succeededAtMs: number
}

/** An interval of `performance.now()` timestamps. */
export type Interval = readonly [fromMs: number, toMs: number]

function sendWithDeadline(
  client: LoadClient,
  onOutcome: OnOutcome,
  deadlineMs = DEADLINE_MS,
): void {
  let isSettled = false
  const settle = (isSuccess: boolean): void => {
    clearTimeout(timer)
    if (!isSettled) onOutcome(isSuccess)
    isSettled = true
  }
  const timer = setTimeout(() => {
    settle(false)
    abandon()
  }, deadlineMs)
  const abandon = client.send(settle)
}

/** Returns the successes per second of `count` users who each wait for their response. */
export async function runClosedLoop(
  client: LoadClient,
  count: number,
  seconds: number,
  deadlineMs = DEADLINE_MS,
): Promise<number> {
  const startMs = performance.now()
  let successCount = 0
  const runUser = async (): Promise<void> => {
    while (performance.now() < startMs + seconds * 1_000)
      if (await new Promise((resolve) => sendWithDeadline(client, resolve, deadlineMs)))
        successCount += 1
  }
  await Promise.all(Array.from({ length: count }, runUser))
  return (successCount * 1_000) / (performance.now() - startMs)
}

/** Sends requests at a fixed rate, whatever becomes of the earlier ones. */
export class OpenLoop {
  private readonly client: LoadClient
  private readonly retriesMax: number
  private readonly requests: SentRequest[] = []

  /** A failed request is repeated up to `retriesMax` times, at once and with a new deadline. */
  constructor(client: LoadClient, retriesMax = 0) {
    this.retriesMax = retriesMax
    this.client = client
  }

  async run(rate: number, seconds: number): Promise<void> {
    const startMs = performance.now()
    for (let count = 0; performance.now() < startMs + seconds * 1_000; await delay(2)) {
      const nowMs = performance.now()
      // A generator that has fallen behind must still read its responses.
      const dueCount = Math.min(((nowMs - startMs) / 1_000) * rate, count + rate / 10)
      for (; count < dueCount; count++) this.send(nowMs)
    }
  }

  /** Returns the requests per second that started or succeeded in the interval. */
  getRate(event: keyof SentRequest, interval: Interval): number {
    return (this.select(event, interval).length * 1_000) / (interval[1] - interval[0])
  }

  /** Returns the fraction that succeeded of the requests that started in the interval. */
  getSuccessRatio(interval: Interval): number {
    const started = this.select('startedAtMs', interval)
    return started.filter(({ succeededAtMs }) => succeededAtMs > 0).length / started.length
  }

  private send(startedAtMs: number): void {
    const request = { startedAtMs, succeededAtMs: Number.NaN }
    this.requests.push(request)
    this.attempt(request, this.retriesMax)
  }

  private attempt(request: SentRequest, retriesLeft: number): void {
    sendWithDeadline(this.client, (isSuccess) => {
      if (isSuccess) request.succeededAtMs = performance.now()
      // The client has yet to release the connection of the failed attempt.
      else if (retriesLeft > 0) setImmediate(() => this.attempt(request, retriesLeft - 1))
    })
  }

  private select(event: keyof SentRequest, [fromMs, toMs]: Interval): SentRequest[] {
    return this.requests.filter((request) => request[event] >= fromMs && request[event] < toMs)
  }
}
