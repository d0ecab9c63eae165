import type { MembershipEvent } from '#core/gossip/events.ts'
import type { Checker } from '../checker.ts'
import type { SimProcess } from '../sim-process.ts'
import type { World } from '../world.ts'

/**
 * An id belongs to one process. A process that waits for its id is no member for any node, and a
 * process yields its id only to one that started earlier.
 */
export function idsKeepTheirOwners(world: World): Checker {
  const name = 'ids keep their owners'
  const began = new Map<SimProcess, number>()

  const checkJoined = (observer: SimProcess, event: MembershipEvent): void => {
    if (event.type !== 'joined') return
    for (const { id, name: waiting, isClaimed, gossiper } of world.processes.values()) {
      const isIt = id === event.id && gossiper.cluster.self.generation === event.generation
      if (isIt && !isClaimed) world.fail(name, `${observer.name} met ${waiting}, which waits`)
    }
  }

  const checkYielded = (process: SimProcess): void => {
    const start = began.get(process) ?? 0
    for (const [other, otherStart] of began) {
      if (other !== process && other.id === process.id && otherStart <= start) return
    }
    world.fail(name, `${process.name} left its id to a younger process`)
  }

  return {
    name,
    after({ process, events }) {
      if (!began.has(process)) began.set(process, process.gossiper.cluster.self.generation)
      for (const event of events) {
        checkJoined(process, event)
        if (event.type === 'rival' && event.outcome === 'yields') checkYielded(process)
      }
    },
  }
}
