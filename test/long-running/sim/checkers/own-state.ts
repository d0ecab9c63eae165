import type { Checker } from '../checker.ts'
import type { SimProcess } from '../sim-process.ts'
import type { World } from '../world.ts'

/**
 * Only its own program changes a node: no message changes its keys, version or incarnation, or
 * makes it leave. Its incarnations and versions only grow.
 */
export function onlyProgramsChangeNodes(world: World): Checker {
  const name = 'only its program changes a node'
  let before = ''
  let generation = 0
  let life = 0

  return {
    name,
    before({ process }) {
      const { self } = process.gossiper.cluster
      generation = self.generation
      life = self.refutationCount
      before = describe(process)
    },
    after({ process, cause }) {
      const isMessage = cause === 'packet' || cause === 'stream' || cause === 'contact'
      const after = describe(process)
      if (isMessage && after !== before) {
        world.fail(name, `a ${cause} changed ${process.id} from ${before} to ${after}`)
      }
      const { self } = process.gossiper.cluster
      const isOlder =
        self.generation < generation ||
        (self.generation === generation && self.refutationCount < life)
      if (cause === 'tick' && isOlder) world.fail(name, `${process.id} became an older incarnation`)
    },
  }
}

function describe({ gossiper, connected }: SimProcess): string {
  const { self } = gossiper.cluster
  const keys = `${self.state.liveSize} keys, ${connected.size} endpoints`
  return (
    `${self.generation}.${self.refutationCount} v${self.state.version} ` +
    `${keys} left=${self.hasLeft}`
  )
}
