import { seededRandom } from '#std/prng.ts'
import { Chaos } from './chaos.ts'
import { Violation, type CheckerFactory } from './checker.ts'
import { difference, runUntilAgreed } from './convergence.ts'
import { INVARIANTS } from './invariants.ts'
import { allRareStates, watchRareStates, type RareState } from './rare-states.ts'
import type { StateCoverage } from './state-coverage.ts'
import { PacketInjector } from './packet-injector.ts'
import { drawSwarm, type Swarm } from './swarm.ts'
import { World } from './world.ts'

export interface SeedOptions {
  readonly seed: number
  readonly checkers?: readonly CheckerFactory[]
  /** How long faults occur, in virtual time. */
  readonly troubleMs?: number
}

export interface SeedResult {
  readonly seed: number
  readonly swarm: Swarm
  /** The hash of all events. */
  readonly hash: string
  readonly coverage: StateCoverage
  /** How long the nodes took to agree after the faults ended. */
  readonly agreedMs: number | undefined
  readonly violation: Violation | undefined
}

const TROUBLE_MS = 16_000
const STABLE_MS = 3_000

/** Runs one seed: first with faults, then without, until the cluster converges. */
export function runSeed({ seed, checkers = INVARIANTS, troubleMs }: SeedOptions): SeedResult {
  const coverage = allRareStates()
  const random = seededRandom(seed)
  const swarm = drawSwarm(random)
  const injector = new PacketInjector(random)
  const watches = [injector.capture(), watchRareStates(coverage), ...checkers]
  const world = new World({ seed, config: swarm.config, checkers: watches })
  const reached = (state: RareState) => coverage.reached(state)
  const chaos = new Chaos({ world, swarm, random, injector, reached })
  const result = { seed, swarm, coverage }
  try {
    chaos.begin()
    while (world.nowMs < (troubleMs ?? TROUBLE_MS)) {
      world.run(-Math.log(1 - random()) * swarm.stepMs)
      chaos.step()
    }
    const agreedMs = healAndConverge(world, chaos)
    return { ...result, agreedMs, violation: undefined, hash: world.trace.toString() }
  } catch (error) {
    if (!(error instanceof Violation)) throw error
    return { ...result, agreedMs: undefined, violation: error, hash: world.trace.toString() }
  }
}

/** Ends the faults and waits until all nodes agree and continue to agree. */
function healAndConverge(world: World, chaos: Chaos): number {
  chaos.end()
  const start = world.nowMs
  const end = start + livenessBoundMs(world)
  while (world.nowMs < end) {
    if (runUntilAgreed(world, end - world.nowMs) === undefined) break
    const agreedMs = world.nowMs - start
    if (staysAgreed(world)) return agreedMs
  }
  return world.fail('liveness', difference(world) ?? 'the views keep changing')
}

function staysAgreed(world: World): boolean {
  for (let i = 0; i < STABLE_MS / 500; i++) {
    world.run(500)
    if (difference(world) !== undefined) return false
  }
  return true
}

/** The longest failure detection time, plus a few rounds for the rest. */
function livenessBoundMs({ config }: World): number {
  return 3 * config.unreachableAfterMaxMs + 30 * config.intervalMs + 5 * config.rejoinIntervalMs
}
