import type { Server } from 'node:net'
import { BACKLOG } from '../socket/listen.ts'

export const SHORT_BACKLOG = 128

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
  length = BACKLOG
  private resizedAtMs = 0

  constructor(server: Server) {
    this.server = server
  }

  shorten(): void {
    this.resize(SHORT_BACKLOG)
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
