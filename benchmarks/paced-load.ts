import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import type { RequestCell } from './cells.ts'
import type { Contender } from './contender.ts'
import { CountedResponse, requestHead } from './counted-response.ts'
import type { LoadResult } from './wrk-load.ts'

/**
 * How long to wait for outstanding responses after a sample ends. Requests still unanswered then
 * count as failed.
 */
const LAST_RESPONSE_MS = 2_000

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
  const pool = new TimedPool(sockets, requestHead(`GET /${sizeBytes}`, header, fields), sizeBytes)
  const total = rate * seconds
  const startedMs = performance.now()
  const endMs = startedMs + seconds * 1_000 + LAST_RESPONSE_MS
  for (let sent = 0; pool.latenciesUs.length < total && performance.now() < endMs;) {
    const due = Math.min(total, ((performance.now() - startedMs) * rate) / 1_000)
    for (; sent < due; sent++) pool.request()
    await delay(1)
  }
  const durationUs = (performance.now() - startedMs) * 1_000
  for (const socket of sockets) socket.destroy()
  const sorted = pool.latenciesUs.toSorted((a, b) => a - b)
  const requests = sorted.length
  const quantile = (share: number): number => sorted[Math.floor(requests * share)] ?? Number.NaN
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
  private readonly idle: ((dueMs: number) => void)[]
  /** The enqueue time of each request that is waiting for a free connection. */
  private readonly waitingMs: number[] = []

  constructor(sockets: readonly Socket[], head: string, sizeBytes: number) {
    this.idle = sockets.map((socket) => this.sender(socket, head, sizeBytes))
  }

  request(): void {
    const send = this.idle.shift()
    if (send === undefined) this.waitingMs.push(performance.now())
    else send(performance.now())
  }

  private sender(socket: Socket, head: string, sizeBytes: number): (dueMs: number) => void {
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
      const nextMs = this.waitingMs.shift()
      if (nextMs === undefined) this.idle.push(send)
      else send(nextMs)
    })
    return send
  }
}
