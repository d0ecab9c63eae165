import { compareIncarnations, type Incarnation } from '#core/gossip/incarnation.ts'
import type { Checker } from '../checker.ts'
import type { SimProcess } from '../sim-process.ts'
import type { World } from '../world.ts'

/**
 * A node never accepts an expired incarnation again while it has a tombstone for it. A live node
 * that was declared dead must rejoin with a later incarnation.
 */
export function tombstonesPreventRejoin(world: World): Checker {
  const name = 'tombstones prevent rejoin'
  const tombstonesByProcess = new WeakMap<
    SimProcess,
    Map<string, Incarnation & { readonly at: number }>
  >()

  return {
    name,
    after({ process, events }) {
      const tombstones = tombstonesByProcess.get(process) ?? new Map()
      tombstonesByProcess.set(process, tombstones)
      for (const event of events) {
        if (event.type === 'expired') {
          const { generation, refutationCount } = event
          tombstones.set(event.id, { generation, refutationCount, at: world.nowMs })
        }
        const tombstone = event.type === 'joined' ? tombstones.get(event.id) : undefined
        if (event.type !== 'joined' || tombstone === undefined) continue
        // A clock that jumps forward ages tombstones, so only the first half of their life is
        // certain.
        const isRemembered = world.nowMs - tombstone.at < world.config.nodeTombstoneTtlMs / 2
        if (isRemembered && compareIncarnations(event, tombstone) <= 0) {
          world.fail(name, `${process.id} accepted a tombstoned incarnation of ${event.id}`)
        }
      }
    },
  }
}
