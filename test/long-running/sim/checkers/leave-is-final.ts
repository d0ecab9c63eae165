import type { Checker } from '../checker.ts'
import type { World } from '../world.ts'

/** A process that announced its leave is never routable again at nodes that received the notice. */
export function leaveIsFinal(world: World): Checker {
  const name = 'leave is final'
  const leavesByProcess = new WeakMap<object, Set<string>>()

  return {
    name,
    after({ process, events }) {
      const leaves = leavesByProcess.get(process) ?? new Set()
      leavesByProcess.set(process, leaves)
      for (const event of events) {
        if (event.type === 'left') leaves.add(`${event.id}@${event.generation}`)
        if (event.type !== 'joined' && event.type !== 'reachable') continue
        const generation = process.gossiper.cluster.peer(event.id)?.generation
        if (leaves.has(`${event.id}@${generation}`)) {
          world.fail(name, `${process.id} reports ${event.id} as ${event.type} after it left`)
        }
      }
    },
  }
}
