import type { LogLine } from '#cli/test-cluster/log-line.ts'

/** Which endpoints have tunnels to which nodes, according to the logs of the nodes. */
export class TunnelTracker {
  /** The number of tunnels of each endpoint, by node. */
  private readonly nodes = new Map<string, Map<string, number>>()
  private readonly killed = new Set<string>()
  /** Why endpoints lost their last tunnel to a live node, without moves that the node asked for. */
  readonly losses = new Map<string, number>()

  get lostCount(): number {
    return [...this.losses.values()].reduce((sum, count) => sum + count, 0)
  }

  onLogLine(node: string, { fields }: LogLine): void {
    const change = { 'upstream connected': 1, 'upstream disconnected': -1 }[String(fields['msg'])]
    if (change === undefined || this.killed.has(node)) return
    const tunnels = this.nodes.get(node) ?? new Map<string, number>()
    this.nodes.set(node, tunnels)
    const endpoint = String(fields['endpoint-id'])
    const count = (tunnels.get(endpoint) ?? 0) + change
    if (count > 0) return void tunnels.set(endpoint, count)
    tunnels.delete(endpoint)
    const reason = String(fields['reason'])
    if (reason !== 'closed') this.losses.set(reason, (this.losses.get(reason) ?? 0) + 1)
  }

  kill(node: string): void {
    this.killed.add(node)
    this.nodes.delete(node)
  }

  /** How many endpoints have a tunnel, and how many have tunnels to two nodes. */
  count(): { readonly served: number; readonly complete: number } {
    const served = new Set<string>()
    const complete = new Set<string>()
    for (const tunnels of this.nodes.values()) {
      for (const endpoint of tunnels.keys())
        (served.has(endpoint) ? complete : served).add(endpoint)
    }
    return { served: served.size, complete: complete.size }
  }
}
