import type { Peer } from '#core/gossip/peer.ts'
import type { Checker } from '../checker.ts'
import type { History } from '../histories.ts'
import { Histories } from '../histories.ts'
import type { SimProcess } from '../sim-process.ts'
import type { World } from '../world.ts'

interface Seen {
  readonly version: number
  readonly keys: ReadonlyMap<string, number>
  readonly liveKeys: ReadonlySet<string>
}

/**
 * A copy at version v equals the state of its owner: the owner wrote each of its entries, each key
 * has its last change up to v, and the version never decreases.
 */
export function copiesFollowTheirOwners(world: World): Checker {
  const name = 'copies follow their owners'
  const histories = new Histories()
  const seen = new WeakMap<Peer, Seen>()

  const check = (process: SimProcess, peer: Peer): void => {
    const before = seen.get(peer)
    const { version } = peer.state
    const where = `${process.id}'s copy of ${peer.id}`
    if (before?.version === version) return
    if (before !== undefined && version < before.version) {
      world.fail(name, `${where} went back from ${before.version} to ${version}`)
    }
    const history = histories.of(peer.id, peer.generation)
    if (history === undefined) world.fail(name, `${where} is of an incarnation that never existed`)
    const problem = compare(peer, history) ?? findResurrectedKey(peer, before)
    if (problem !== undefined) world.fail(name, `${where} ${problem}`)
    seen.set(peer, snapshot(peer))
  }

  return {
    name,
    after({ process, cause }) {
      if (cause !== 'packet') histories.record(process)
      if (cause !== 'packet' && cause !== 'stream') return
      for (const peer of process.gossiper.cluster.peers()) check(process, peer)
    },
  }
}

function snapshot({ state }: Peer): Seen {
  const keys = new Map<string, number>()
  const liveKeys = new Set<string>()
  for (const entry of state.entries()) {
    keys.set(entry.key, entry.version)
    if (!entry.deleted) liveKeys.add(entry.key)
  }
  return { version: state.version, keys, liveKeys }
}

function compare({ state }: Peer, history: History): string | undefined {
  const held = new Map([...state.entries()].map((entry) => [entry.key, entry]))
  for (const entry of held.values()) {
    const written = history.changes[entry.version - 1]
    const isTrue = written?.key === entry.key && written.value === entry.value
    if (!isTrue) return `holds a value of ${entry.key} that the owner never wrote`
  }
  for (const [key, versions] of history.versionsByKey) {
    const due = versions.at(-1) as number
    // A later change may have replaced the earlier ones before it arrives.
    if (due > state.version) continue
    const entry = held.get(key)
    const isDeleted = history.changes[due - 1]?.deleted === true
    if (entry === undefined ? !isDeleted : entry.version !== due) {
      return `at ${state.version} lacks change ${due} of ${key}`
    }
  }
  return undefined
}

/** Detects a deleted key that returned, and a key that returned to an earlier change. */
function findResurrectedKey({ state }: Peer, before: Seen | undefined): string | undefined {
  for (const entry of state.entries()) {
    const earlier = before?.keys.get(entry.key)
    if (earlier !== undefined && entry.version < earlier)
      return `returned ${entry.key} to an earlier change`
    const wasGone = before !== undefined && !before.liveKeys.has(entry.key)
    if (wasGone && !entry.deleted && entry.version <= before.version) {
      return `brought ${entry.key} back, deleted by ${before.version}`
    }
  }
  return undefined
}
