import type { SimProcess } from './sim-process.ts'
import type { World } from './world.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'

/**
 * Checks liveness: every running node knows exactly the running nodes, and routes exactly to their
 * connected upstreams. Returns the first difference as text; undefined if there is none.
 */
export function difference(world: World): string | undefined {
  const running = [...world.processes.values()].filter((process) => !process.hasLeft)
  const members = running.filter((process) => process.isClaimed)
  for (const { id, name } of running) {
    const holders = members.filter((member) => member.id === id)
    if (holders.length === 0) return `${name} waits for an id that no process has`
    if (holders.length > 1) return `${holders.map((holder) => holder.name).join(' and ')} both run`
  }
  for (const observer of members) {
    const found = differenceAt(observer, members)
    if (found !== undefined) return found
  }
  return undefined
}

function differenceAt(observer: SimProcess, members: readonly SimProcess[]): string | undefined {
  for (const member of members) {
    const found = differenceBetween(observer, member)
    if (found !== undefined) return `${observer.id} ${found}`
  }
  const ids = new Set(members.map((member) => member.id))
  for (const node of observer.table.nodes()) {
    if (!ids.has(node.id) && node.status === 'reachable') {
      return `${observer.id} routes to ${node.id}, which is gone`
    }
  }
  return undefined
}

function differenceBetween(observer: SimProcess, member: SimProcess): string | undefined {
  const node = observer.table.node(member.id)
  if (node === undefined) return `does not know ${member.id}`
  if (node.gossipAddress !== member.address && observer !== member) {
    return `takes ${member.id} to be at ${node.gossipAddress}`
  }
  if (node.status !== 'reachable') return `holds ${member.id} ${node.status}`
  for (const [endpoint, count] of member.connected) {
    const seen = node.endpoints.get(asRouteKey(endpoint))
    if (seen !== count) return `sees ${seen ?? 0} of ${count} upstreams of ${endpoint}@${node.id}`
  }
  if (node.endpoints.size === member.connected.size) return undefined
  const extra = [...node.endpoints.keys()].find((endpoint) => !member.connected.has(endpoint))
  return `still has ${extra}@${node.id}, which is disconnected`
}

/** Runs until all nodes agree. Returns the time that it took; undefined after `withinMs`. */
export function runUntilAgreed(world: World, withinMs: number): number | undefined {
  const start = world.nowMs
  while (world.nowMs < start + withinMs) {
    if (difference(world) === undefined) return world.nowMs - start
    world.run(20)
  }
  return difference(world) === undefined ? world.nowMs - start : undefined
}
