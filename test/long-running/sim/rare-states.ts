import { decodeMessage } from '#core/gossip/codec.ts'
import type { Checker } from './checker.ts'
import type { Step } from './sim-process.ts'
import { StateCoverage } from './state-coverage.ts'
import type { World } from './world.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'

const RARE_STATES = [
  'a process took its next life',
  'a process took its next generation',
  'a new process replaced one with its id that was still known',
  'a node accepted a death notice',
  'a node left and its notice arrived',
  'an unreachable node was reachable again',
  'a dead node was forgotten',
  'a deletion was forgotten before a node behind a partition got it',
  'a snapshot was sent in packets',
  'a node delta was split across packets',
  'a digest did not fit into its packet',
  'a stream was advised because a packet could not hold a snapshot',
  'a stream was opened',
  'a tombstone contradicted a digest',
  'an unproven address got a shortened answer',
  'a damaged packet was dropped',
  'a pause was longer than dead nodes are remembered',
  'a clock went backwards',
  'requests waited for an endpoint that had disappeared',
  'a process waited for its id',
  'a process kept its id from another',
  'a process yielded its id to an older one',
] as const

const RIVALS = {
  waits: 'a process waited for its id',
  keeps: 'a process kept its id from another',
  yields: 'a process yielded its id to an older one',
} as const

export type RareState = (typeof RARE_STATES)[number]

export function allRareStates(): StateCoverage {
  return new StateCoverage(RARE_STATES)
}

/** Detects rare states in packets, events and counters, without changes to the production code. */
export function watchRareStates(coverage: StateCoverage): (world: World) => Checker {
  const reached = (state: RareState) => coverage.reached(state)
  return (world) => ({
    name: 'rare states',
    after: (step) => watchStep(step, reached, world),
    sent: (_from, _to, bytes) => watchPacket(bytes, reached),
  })
}

function watchPacket(bytes: Uint8Array, reached: (state: RareState) => void): void {
  const message = decodeMessage(bytes)
  if (message === undefined) return
  const { kind, digestEntries, nodeDeltas, complete, shouldSync } = message
  if (kind === 'ask' && !complete) reached('a digest did not fit into its packet')
  if (shouldSync) reached('a stream was advised because a packet could not hold a snapshot')
  if (kind === 'answer' && digestEntries.some(({ liveness: standing }) => standing === 'dead')) {
    reached('a tombstone contradicted a digest')
  }
  if (kind === 'answer' && message.echoedProof !== 0 && bytes.length < 60) {
    reached('an unproven address got a shortened answer')
  }
  for (const { digestEntry: mention, delta } of nodeDeltas) {
    if (delta.toVersion < mention.version) reached('a node delta was split across packets')
    if (delta.fromVersion === 0 && delta.gcWatermark > 0) reached('a snapshot was sent in packets')
  }
}

function watchStep(step: Step, reached: (state: RareState) => void, world: World): void {
  const { process, events, cause } = step
  for (const event of events) {
    watchEvent(step, event.type, reached)
    if (event.type === 'rival') reached(RIVALS[event.outcome])
  }
  const { cluster, counts } = process.gossiper
  if (counts.syncs > 0 && cause === 'stream') reached('a stream was opened')
  if (counts.dropped > 0 && cause === 'packet') reached('a damaged packet was dropped')
  if (cause !== 'tick') return
  const isCutOff = [...cluster.peers()].some(({ status }) => status === 'unreachable')
  if (isCutOff && cluster.self.state.gcWatermark > 0) {
    reached('a deletion was forgotten before a node behind a partition got it')
  }
  for (const { process: ended } of world.endings) {
    const disappeared = ended.connected.keys().next().value
    if (
      disappeared !== undefined &&
      process.table.disappearedRecently(asRouteKey(disappeared), process.nowMs)
    ) {
      reached('requests waited for an endpoint that had disappeared')
    }
  }
}

function watchEvent(
  { process, cause, events }: Step,
  type: Step['events'][number]['type'],
  reached: (state: RareState) => void,
): void {
  const { self } = process.gossiper.cluster
  if (type === 'left') reached('a node left and its notice arrived')
  if (type === 'reachable') reached('an unreachable node was reachable again')
  if (type === 'reborn') {
    reached(
      self.refutationCount > 0
        ? 'a process took its next life'
        : 'a process took its next generation',
    )
  }
  if (type !== 'expired') return
  if (cause === 'tick') reached('a dead node was forgotten')
  const joined = new Set(events.flatMap((event) => (event.type === 'joined' ? [event.id] : [])))
  const isReplaced = events.some((event) => event.type === 'expired' && joined.has(event.id))
  if (isReplaced) reached('a new process replaced one with its id that was still known')
  else if (cause === 'packet') reached('a node accepted a death notice')
}
