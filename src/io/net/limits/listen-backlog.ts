import type { Server } from 'node:net'
import { BACKLOG } from '../socket/listen.ts'

/** A short backlog holds as many connections as the process accepts in `waitMs`. */
export const SHORT_BACKLOG = { waitMs: 250, lengthMin: 16, lengthMax: 128 } as const

/** The accept rate is measured over this many connections. */
export const RATE_SAMPLE_SIZE = 64

/** After a flood, the backlog only doubles at this interval, in case the flood has just paused. */
export const GROWTH_INTERVAL_MS = 1_000

type ListeningServer = Server & { readonly _handle?: { listen?(backlog: number): number } | null }

/**
 * A server's queue in the kernel, which is strictly FIFO. In a flood, every client has given up by
 * the time that it has passed a long backlog. With a short one, the kernel drops the excess SYNs at
 * no cost, clients retransmit them, and those that get in are still there to be served.
 */
export class ListenBacklog {
  private readonly server: ListeningServer
  private length = BACKLOG
  private acceptedCount = 0
  private sampleSinceMs = performance.now()
  private acceptsPerMs = Infinity
  private resizedAtMs = 0

  constructor(server: Server) {
    this.server = server
  }

  onAccepted(): void {
    if (++this.acceptedCount % RATE_SAMPLE_SIZE !== 0) return
    const nowMs = performance.now()
    this.acceptsPerMs = RATE_SAMPLE_SIZE / (nowMs - this.sampleSinceMs)
    this.sampleSinceMs = nowMs
  }

  shorten(): void {
    const { waitMs, lengthMin, lengthMax } = SHORT_BACKLOG
    this.resize(Math.max(lengthMin, Math.min(Math.round(this.acceptsPerMs * waitMs), lengthMax)))
  }

  grow(): void {
    if (this.length === BACKLOG) return
    const doublings = Math.floor((performance.now() - this.resizedAtMs) / GROWTH_INTERVAL_MS)
    if (doublings > 0) this.resize(Math.min(this.length * 2 ** doublings, BACKLOG))
  }

  /** On Linux, a second listen(2) changes the length. Only Node's internal handle allows one. */
  private resize(length: number): void {
    this.resizedAtMs = performance.now()
    if (length === this.length || process.platform !== 'linux') return
    this.length = length
    this.server._handle?.listen?.(length)
  }
}
