import { formatDuration } from '../../std/duration.ts'
import type { ClientLogger } from '../connect/connect-options.ts'

/** How long all tunnels lead to one node before the log reports it. */
const REPORTED_MS = 10_000

/**
 * Watches whether all tunnels of a listener lead to one node although the cluster has more: then
 * the failure of that node makes the endpoint unreachable. Logs the beginning and the end of a
 * state that lasts.
 */
export class NodeSpread {
  private readonly logger: ClientLogger | undefined
  private readonly about: Readonly<Record<string, string>>
  private sinceMs: number | undefined
  private timer: NodeJS.Timeout | undefined
  private isReported = false

  constructor(logger: ClientLogger | undefined, about: Readonly<Record<string, string>>) {
    this.logger = logger
    this.about = about
  }

  get isOnOneNode(): boolean {
    return this.sinceMs !== undefined
  }

  /** `nodes`: those of the tunnels. `nodeCount`: the cluster's. `wanted`: the number of tunnels. */
  update(nodes: readonly string[], nodeCount: number, wanted: number): void {
    const isOnOneNode = new Set(nodes).size === 1 && Math.min(nodeCount, wanted) > 1
    if (isOnOneNode === this.isOnOneNode) return
    clearTimeout(this.timer)
    if (isOnOneNode) {
      this.sinceMs = performance.now()
      this.timer = setTimeout(() => this.report(nodes[0] as string), REPORTED_MS).unref()
      return
    }
    this.sinceMs = undefined
    if (this.isReported && new Set(nodes).size > 1) {
      this.logger?.info('tunnels lead to several nodes again', this.about)
    }
    this.isReported = false
  }

  stop(): void {
    clearTimeout(this.timer)
    this.sinceMs = undefined
  }

  private report(node: string): void {
    this.isReported = true
    this.logger?.warn('tunnels lead to one node only; looking for another', {
      ...this.about,
      node,
      lasts: formatDuration(REPORTED_MS),
    })
  }
}
