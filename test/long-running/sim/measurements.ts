import { assert } from '#std/assert.ts'
import { runUntilAgreed } from './convergence.ts'
import { CLEAN_LINK } from './network.ts'
import { quantile, Spread } from './spread.ts'
import type { SimProcess } from './sim-process.ts'
import { World } from './world.ts'

const ENDPOINTS = 10_000
const LOOK_MS = 10

/** A converged cluster of `nodes`, with all endpoints distributed over them. */
function settled(seed: number, nodes: number, endpoints = ENDPOINTS): World {
  const world = new World({ seed })
  for (let i = 0; i < nodes; i++) world.start(`node-${i.toString(36).padStart(2, '0')}`)
  const processes = [...world.processes.values()]
  for (let i = 0; i < endpoints; i++) {
    const process = processes[i % nodes] as SimProcess
    process.setUpstreams(`endpoint-${i}`, 1)
  }
  assert(runUntilAgreed(world, 60_000) !== undefined, 'a quiet cluster settles')
  world.run(2_000)
  return world
}

function setLoss(world: World, loss: number): void {
  world.network.setQuality({ ...CLEAN_LINK, loss })
}

export interface ChurnOptions {
  readonly seed: number
  readonly loss: number
  readonly addsPerSecond: number
  readonly durationMs: number
}

export interface SpreadFigures {
  readonly p99Ms: number
  readonly bytesPerNodePerSecond: number
}

/**
 * Measures how long added and removed endpoints take until all of 25 nodes know them, and the
 * traffic.
 */
export function measureSpread(options: ChurnOptions): SpreadFigures {
  const { seed, loss, addsPerSecond, durationMs } = options
  const world = settled(seed, 25)
  setLoss(world, loss)
  const spread = new Spread(world)
  const processes = [...world.processes.values()]
  const bytesBefore = world.network.counts.bytes
  const start = world.nowMs
  const end = start + durationMs
  let made = 0
  while (world.nowMs < end || spread.pending > 0) {
    assert(world.nowMs < end + 60_000, 'the backlog drains')
    while (world.nowMs < end && made < ((world.nowMs - start) / 1_000) * addsPerSecond) {
      const owner = processes[made % processes.length] as SimProcess
      spread.change(owner, `new-${made}`, true)
      spread.change(owner, owner.connected.keys().next().value as string, false)
      made += 1
    }
    world.run(LOOK_MS)
    spread.look()
  }
  const bytes = world.network.counts.bytes - bytesBefore
  const seconds = (world.nowMs - start) / 1_000
  return {
    p99Ms: quantile(spread.delaysMs, 0.99),
    bytesPerNodePerSecond: bytes / seconds / processes.length,
  }
}

/** Measures how long a crash takes until all other nodes mark the node as unreachable. */
export function measureCrash(seed: number, nodes: number, loss: number): number {
  const world = settled(seed, nodes, 50)
  setLoss(world, loss)
  world.run(5_000)
  const victim = [...world.processes.keys()][seed % nodes] as string
  world.end(victim)
  const start = world.nowMs
  const isSeen = () =>
    [...world.processes.values()].every(({ table }) => table.node(victim)?.status !== 'reachable')
  while (!isSeen()) {
    assert(world.nowMs - start < 120_000, 'a crash is noticed')
    world.run(LOOK_MS)
  }
  return world.nowMs - start
}

/** Counts how often a running node was marked as unreachable, from the start on. */
export function countFalseAlarms(seed: number, loss: number, durationMs: number): number {
  let alarms = 0
  const count = {
    name: 'false alarms',
    after: ({ events }: { readonly events: readonly { readonly type: string }[] }) => {
      alarms += events.filter(({ type }) => type === 'unreachable').length
    },
  }
  const world = new World({ seed, checkers: [() => count] })
  setLoss(world, loss)
  for (let i = 0; i < 25; i++) world.start(`node-${i.toString(36).padStart(2, '0')}`)
  world.run(durationMs)
  return alarms
}

/** Measures the traffic of a quiet cluster, without headers of IP and UDP. */
export function measureQuietBytes(seed: number, nodes: number): number {
  const world = settled(seed, nodes)
  const before = world.network.counts.bytes
  world.run(20_000)
  return (world.network.counts.bytes - before) / nodes / 20
}

/** Measures how long two halves of a partitioned cluster take to converge again. */
export function measureHeal(seed: number, nodes: number, partitionMs: number): number {
  const world = settled(seed, nodes, nodes * 100)
  const ids = [...world.processes.keys()]
  world.partition(ids.slice(0, nodes >> 1), ids.slice(nodes >> 1))
  world.run(partitionMs)
  world.network.heal()
  return runUntilAgreed(world, 60_000) ?? Infinity
}
