import type { Checker } from '../checker.ts'
import type { SimProcess, Step } from '../sim-process.ts'
import type { World } from '../world.ts'

/**
 * Checks that the cluster removes a process that has exited:
 *   - no node considers it alive after the failure detection time;
 *   - no node routes to it again after all running nodes marked it as gone and its last
 *     packets are no longer valid;
 *   - every node forgets its keys in time, unless it was suspended.
 */
export function deadNodesAreRemoved(world: World): Checker {
  const name = 'dead nodes are removed'
  const markedGone = new Set<SimProcess>()

  const checkEvents = ({ process, events }: Step): void => {
    for (const event of events) {
      if (event.type !== 'joined' && event.type !== 'reachable') continue
      for (const { process: ended, at } of world.endings) {
        if (ended.id !== event.id || !isRoutable(process, ended)) continue
        const what = `${process.id} reports the dead node ${ended.id} as ${event.type}`
        if (markedGone.has(ended)) world.fail(name, `${what}, which all nodes had marked as gone`)
        if (world.nowMs - at > noticeBoundMs(world)) {
          world.fail(name, `${what}, gone since ${at.toFixed(0)}`)
        }
      }
    }
  }

  const trackMarkedGone = (): void => {
    const running = [...world.processes.values()]
    for (const { process: ended, at } of world.endings) {
      if (markedGone.has(ended) || running.length === 0) continue
      if (world.nowMs - at < world.config.removeAfterMs) continue
      if (running.every((observer) => considersGone(observer, ended))) markedGone.add(ended)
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
      checkEvents(step)
      if (step.events.length > 0) trackMarkedGone()
      if (step.cause === 'tick') checkForgotten(step)
    },
  }
}

/**
 * The longest failure detection time, counted from the last replayed packet: a replayed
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
function considersGone(observer: SimProcess, ended: SimProcess): boolean {
  const { cluster } = observer.gossiper
  const { id, generation, refutationCount } = ended.gossiper.cluster.self
  const peer = cluster.peer(id)
  if (peer === undefined) return cluster.tombstones.covers(id, { generation, refutationCount })
  return peer.generation > generation || peer.status !== 'reachable'
}

function generationOf(process: SimProcess): number {
  return process.gossiper.cluster.self.generation
}
