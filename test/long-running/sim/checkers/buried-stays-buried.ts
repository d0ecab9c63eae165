import { compareIncarnations, type Incarnation } from '#core/gossip/incarnation.ts'
import type { Checker } from '../checker.ts'
import type { SimProcess } from '../sim-process.ts'
import type { World } from '../world.ts'

/**
 * A node never accepts an incarnation again that it has forgotten as dead, while its tombstone
 * exists. A living node that was declared dead must return as a later incarnation.
 */
export function buriedStaysBuried(world: World): Checker {
  const name = 'buried stays buried'
  const graves = new WeakMap<SimProcess, Map<string, Incarnation & { readonly at: number }>>()

  return {
    name,
    after({ process, events }) {
      const buried = graves.get(process) ?? new Map()
      graves.set(process, buried)
      for (const event of events) {
        if (event.type === 'expired') {
          const { generation, refutationCount } = event
          buried.set(event.id, { generation, refutationCount, at: world.nowMs })
        }
        const grave = event.type === 'joined' ? buried.get(event.id) : undefined
        if (event.type !== 'joined' || grave === undefined) continue
        // A clock that jumps forward ages tombstones, so only the first half of their life is
        // certain.
        const isRemembered = world.nowMs - grave.at < world.config.nodeTombstoneTtlMs / 2
        if (isRemembered && compareIncarnations(event, grave) <= 0) {
          world.fail(name, `${process.id} took ${event.id} back as the incarnation it had buried`)
        }
      }
    },
  }
}
