import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import type { RequestCell } from './cells.ts'
import type { Contender } from './contender.ts'
import { CountedResponse, formatRequestHead } from './counted-response.ts'
import type { LoadResult } from './wrk-load.ts'

/**
 * How long to wait for outstanding responses after a sample ends. Requests still unanswered then
 * count as failed.
 */
const DRAIN_TIMEOUT_MS = 2_000

/**
 * Generates open-loop load: sends `rate` requests per second regardless of response times. Latency
 * includes the time that a request waits for a free connection.
 */
export async function pacedLoad(
  { port, header }: Pick<Contender, 'port' | 'header'>,
  { sizeBytes, connections, fields }: RequestCell,
  { rate, seconds }: { readonly rate: number; readonly seconds: number },
): Promise<LoadResult> {
  const sockets = Array.from({ length: connections }, () => connect(port, '127.0.0.1'))
  await Promise.all(sockets.map(async (socket) => once(socket, 'connect')))
  const pool = new TimedPool(
    sockets,
    formatRequestHead(`GET /${sizeBytes}`, header, fields),
    sizeBytes,
  )
  const total = rate * seconds
  const startedMs = performance.now()
  const endMs = startedMs + seconds * 1_000 + DRAIN_TIMEOUT_MS
  for (let sent = 0; pool.latenciesUs.length < total && performance.now() < endMs;) {
    const dueCount = Math.min(total, ((performance.now() - startedMs) * rate) / 1_000)
    for (; sent < dueCount; sent++) pool.request()
    await delay(1)
  }
  const durationUs = (performance.now() - startedMs) * 1_000
  for (const socket of sockets) socket.destroy()
  const sorted = pool.latenciesUs.toSorted((a, b) => a - b)
  const requests = sorted.length
  const quantile = (fraction: number): number =>
    sorted[Math.floor(requests * fraction)] ?? Number.NaN
  const failed = total - requests
  return { requests, durationUs, p50Us: quantile(0.5), p99Us: quantile(0.99), failed }
}

/**
 * A connection pool that records request latencies. Each connection handles one request at a time.
 */
class TimedPool {
  /** The latencies of the responses that had the expected body length. */
  readonly latenciesUs: number[] = []
  /** One send function per idle connection. */
  private readonly idleSenders: ((dueMs: number) => void)[]
  /** The enqueue time of each request that is waiting for a free connection. */
  private readonly queuedAtMs: number[] = []

  constructor(sockets: readonly Socket[], head: string, sizeBytes: number) {
    this.idleSenders = sockets.map((socket) => this.createSender(socket, head, sizeBytes))
  }

  request(): void {
    const send = this.idleSenders.shift()
    if (send === undefined) this.queuedAtMs.push(performance.now())
    else send(performance.now())
  }

  private createSender(socket: Socket, head: string, sizeBytes: number): (dueMs: number) => void {
    let response = new CountedResponse()
    let sinceMs = 0
    const send = (dueMs: number): void => {
      response = new CountedResponse()
      sinceMs = dueMs
      socket.write(head)
    }
    socket.on('error', () => socket.destroy())
    socket.on('data', (bytes: Buffer) => {
      response.push(bytes)
      if (!response.isComplete) return
      const latencyUs = (performance.now() - sinceMs) * 1_000
      if (response.bodyBytes === sizeBytes) this.latenciesUs.push(latencyUs)
      const nextMs = this.queuedAtMs.shift()
      if (nextMs === undefined) this.idleSenders.push(send)
      else send(nextMs)
    })
    return send
  }
}
