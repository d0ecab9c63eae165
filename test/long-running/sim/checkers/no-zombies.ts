import type { Checker } from '../checker.ts'
import type { SimProcess, Step } from '../sim-process.ts'
import type { World } from '../world.ts'

/**
 * Ended processes stay dead:
 *   - no node takes one for alive after the time to notice its silence;
 *   - no node routes to one again after all running nodes marked it as gone and its last
 *     packets are no longer valid;
 *   - every node forgets its keys in time, unless it was suspended.
 */
export function noZombies(world: World): Checker {
  const name = 'no zombies'
  const givenUp = new Set<SimProcess>()

  const checkNews = ({ process, events }: Step): void => {
    for (const event of events) {
      if (event.type !== 'joined' && event.type !== 'reachable') continue
      for (const { process: ended, at } of world.endings) {
        if (ended.id !== event.id || !isRoutable(process, ended)) continue
        const what = `${process.id} holds the late ${ended.id} ${event.type}`
        if (givenUp.has(ended)) world.fail(name, `${what}, which all nodes had marked as gone`)
        if (world.nowMs - at > noticeBoundMs(world)) {
          world.fail(name, `${what}, gone since ${at.toFixed(0)}`)
        }
      }
    }
  }

  const giveUpWhereAllAgree = (): void => {
    const running = [...world.processes.values()]
    for (const { process: ended, at } of world.endings) {
      if (givenUp.has(ended) || running.length === 0) continue
      if (world.nowMs - at < world.config.removeAfterMs) continue
      if (running.every((observer) => holdsGone(observer, ended))) givenUp.add(ended)
    }
  }

  const checkForgotten = ({ process }: Step): void => {
    const boundMs = noticeBoundMs(world) + world.config.removeAfterMs
    for (const { process: ended, at } of world.endings) {
      if (world.nowMs - Math.max(at, process.awakeSince) < boundMs) continue
      if (process.gossiper.cluster.peer(ended.id)?.generation !== generationOf(ended)) continue
      world.fail(name, `${process.id} still remembers ${ended.id}, gone since ${at.toFixed(0)}`)
    }
  }

  return {
    name,
    after(step) {
      checkNews(step)
      if (step.events.length > 0) giveUpWhereAllAgree()
      if (step.cause === 'tick') checkForgotten(step)
    },
  }
}

/**
 * The time to notice silence with maximum patience, after the last replayed packet: a replayed
 * packet counts as new while its address proof is valid.
 */
function noticeBoundMs({ config }: World): number {
  return config.removeAfterMs + 3 * config.unreachableAfterMaxMs + 1_000
}

function isRoutable(observer: SimProcess, ended: SimProcess): boolean {
  const peer = observer.gossiper.cluster.peer(ended.id)
  return peer?.status === 'reachable' && peer.generation === generationOf(ended)
}

/** Whether the observer knows that the process ended, or knows a later process with its id. */
function holdsGone(observer: SimProcess, ended: SimProcess): boolean {
  const { cluster } = observer.gossiper
  const { id, generation, refutationCount } = ended.gossiper.cluster.self
  const peer = cluster.peer(id)
  if (peer === undefined) return cluster.tombstones.covers(id, { generation, refutationCount })
  return peer.generation > generation || peer.status !== 'reachable'
}

function generationOf(process: SimProcess): number {
  return process.gossiper.cluster.self.generation
}
