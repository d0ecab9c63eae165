import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import type { SimProcess } from './sim-process.ts'
import type { World } from './world.ts'

interface Change {
  readonly at: number
  readonly owner: string
  readonly routeKey: RouteKey
  /** Whether the endpoint was added or removed. */
  readonly isThere: boolean
  readonly waitingFor: Set<SimProcess>
}

/** Measures how long changes of one node take until all others route by them. */
export class Spread {
  /** The time from each change until the last node knew it, in milliseconds. */
  readonly delaysMs: number[] = []
  private readonly world: World
  private open: Change[] = []

  constructor(world: World) {
    this.world = world
  }

  /** The number of changes that some node does not know yet. */
  get pending(): number {
    return this.open.length
  }

  change(owner: SimProcess, endpoint: string, isThere: boolean): void {
    owner.setUpstreams(endpoint, isThere ? 1 : 0)
    const others = [...this.world.processes.values()].filter((process) => process !== owner)
    const waitingFor = new Set(others)
    const routeKey = asRouteKey(endpoint)
    this.open.push({ at: this.world.nowMs, owner: owner.id, routeKey, isThere, waitingFor })
  }

  /** Checks which nodes know which changes. The interval of the calls is the precision. */
  look(): void {
    this.open = this.open.filter((change) => {
      for (const process of change.waitingFor) {
        const node = process.table.node(change.owner)
        if (node?.endpoints.has(change.routeKey) === change.isThere) {
          change.waitingFor.delete(process)
        }
      }
      if (change.waitingFor.size > 0) return true
      this.delaysMs.push(this.world.nowMs - change.at)
      return false
    })
  }
}

/** The value that `share` of the values do not exceed. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((left, right) => left - right)
  return sorted[Math.min(sorted.length - 1, Math.ceil(sorted.length * share) - 1)] ?? Infinity
}
