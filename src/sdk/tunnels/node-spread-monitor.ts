import { formatDuration } from '#std/duration.ts'
import type { ClientLogger } from '../connect/connect-options.ts'

/** How long all tunnels must be on one node before a warning is logged. */
const WARN_AFTER_MS = 10_000

/**
 * Detects when all of a listener's tunnels are connected to one node in a multi-node cluster, which
 * makes that node a single point of failure. Logs a warning if this persists, and logs again when
 * it is resolved.
 */
export class NodeSpreadMonitor {
  private readonly logger: ClientLogger | undefined
  private readonly logFields: Readonly<Record<string, string>>
  private sinceMs: number | undefined
  private timer: NodeJS.Timeout | undefined
  private isAlreadyReported = false

  constructor(logger: ClientLogger | undefined, logFields: Readonly<Record<string, string>>) {
    this.logger = logger
    this.logFields = logFields
  }

  get isOnOneNode(): boolean {
    return this.sinceMs !== undefined
  }

  /**
   * Updates the state from the connected nodes, the cluster size and the configured number of
   * tunnels.
   */
  update(nodes: readonly string[], nodeCount: number, wantedTunnels: number): void {
    const isOnOneNode = new Set(nodes).size === 1 && Math.min(nodeCount, wantedTunnels) > 1
    if (isOnOneNode === this.isOnOneNode) return
    clearTimeout(this.timer)
    if (isOnOneNode) {
      this.sinceMs = performance.now()
      this.timer = setTimeout(() => this.report(nodes[0] as string), WARN_AFTER_MS).unref()
      return
    }
    this.sinceMs = undefined
    if (this.isAlreadyReported && new Set(nodes).size > 1) {
      this.logger?.info('tunnels are connected to several nodes again', this.logFields)
    }
    this.isAlreadyReported = false
  }

  stop(): void {
    clearTimeout(this.timer)
    this.sinceMs = undefined
  }

  private report(node: string): void {
    this.isAlreadyReported = true
    this.logger?.warn('tunnels lead to one node only; looking for another', {
      ...this.logFields,
      node,
      lasts: formatDuration(WARN_AFTER_MS),
    })
  }
}
