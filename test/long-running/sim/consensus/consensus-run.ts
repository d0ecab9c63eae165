import { checkHistories } from '../../linearizability/porcupine.ts'
import { StateCoverage } from '../state-coverage.ts'
import { Clients } from './clients.ts'
import { Cluster } from './cluster.ts'
import { FAULT_NAMES, FAULTS, type FaultName } from './faults.ts'

const STEPS = 30
const KEYS = ['x', 'y', 'z']
/** Combinations that stress one part of the protocol, and that a random choice would rarely hit. */
const FOCUSED_FAULTS: readonly (readonly FaultName[])[] = [
  ['partition', 'join', 'scale-down', 'stop'],
  ['partition', 'join', 'replacement', 'lost-messages'],
  ['partition', 'lost-disk', 'lost-messages'],
  ['partition', 'power-failure', 'crash', 'slow-disk'],
]
const HISTORIES_PER_CHECK = 500
/** A campaign that lacks one of these proves little. */
const EXPECTED_EVENTS = [
  'read ok',
  'read failed',
  'swap ok',
  'swap conflict',
  'swap unknown',
  'swap refused',
  'voter set changed',
  'fault in a round',
  'partition in a membership change',
  'run ended with a quorum',
]

interface RunOptions {
  readonly faults?: readonly FaultName[]
  /** Receives a trace of all faults, RPCs and client operations. */
  readonly print?: ((line: string) => void) | undefined
}

/** Simulates one history for each seed, and checks it with Porcupine. */
export async function checkSeeds(seeds: readonly number[], options: RunOptions = {}) {
  const counts = new StateCoverage([...EXPECTED_EVENTS, ...(options.faults ?? FAULT_NAMES)])
  const failures: string[] = []
  for (let first = 0; first < seeds.length; first += HISTORIES_PER_CHECK) {
    const runs = []
    for (const seed of seeds.slice(first, first + HISTORIES_PER_CHECK))
      runs.push(await runSeed(seed, options))
    for (const [index, verdict] of checkHistories(runs.map(({ history }) => history)).entries()) {
      const { reached, summary } = runs[index]
      for (const [event, count] of reached) counts.reached(event, count)
      if (verdict.result !== 'linearizable')
        failures.push(`${verdict.result} on key ${verdict.key}: ${summary}`)
    }
  }
  return { failures, counts }
}

/**
 * Runs clients under faults, from the cluster's bootstrap on. Each seed uses a subset of the faults
 * (swarm testing), because all of them together would rarely leave a quorum.
 */
export async function runSeed(seed: number, { faults = FAULT_NAMES, print }: RunOptions = {}) {
  // Start in a microtask (see `Cluster.run`), after giving the event loop a turn.
  await new Promise(setImmediate)
  const cluster = new Cluster(seed, print)
  const { sim } = cluster
  const clients = new Clients(cluster)
  const chosen =
    faults.length === FAULT_NAMES.length && sim.random() < 0.5
      ? sim.pick(FOCUSED_FAULTS)
      : Array.from({ length: sim.pick([3, 5, 8]) }, () => sim.pick(faults))
  const inject = (node, name = sim.pick(chosen)): boolean => {
    if (!node?.isRunning || !faults.includes(name)) return false
    if (FAULTS[name](cluster, node.host) === false) return false
    cluster.log?.(`fault at ${node.id}: ${name}`)
    sim.note(name)
    return true
  }
  const [faultRate, duelRate] = [sim.pick([0.1, 0.2, 0.4]), sim.pick([0, 0.3, 0.3])]
  let pendingFaults = 0
  cluster.onResponse = (callee, caller, name) => {
    if (pendingFaults === 0 || sim.random() > (name === 'majority.accept' ? 0.3 : 0.03)) return
    pendingFaults -= 1
    cluster.after(5 * sim.random(), () => {
      if (inject(sim.pick([callee, caller]))) sim.note('fault in a round')
    })
  }
  cluster.onRequest = (caller, body) => {
    const isJoint = body?.decision?.former !== undefined
    if (isJoint && sim.random() < faultRate && inject(caller, 'partition'))
      sim.note('partition in a membership change')
  }
  const voterSets = new Set<string>()
  for (let step = 0; step < STEPS; step++) {
    await cluster.run(sim.pick([10, 100, 300, 800]) * sim.random())
    if (sim.random() < faultRate) inject(sim.pick(cluster.nodes))
    if (sim.random() < faultRate) pendingFaults += 1
    if (sim.random() < duelRate) inject(sim.pick(cluster.nodes), 'duelling-coordinators')
    const key = sim.pick(KEYS)
    const serving = cluster.nodes.filter(({ isServing }) => isServing)
    for (const node of serving) {
      if (sim.random() < 1.2 / serving.length) void clients.readAndSwap(node, key)
      const { lastPoll, members } = node.records.consensus
      if (lastPoll?.hasQuorum) voterSets.add(members.join())
    }
  }
  cluster.onRequest = cluster.onResponse = () => {}
  await readAfterHealing(cluster, clients)
  sim.reached.set('voter set changed', Math.max(0, voterSets.size - 1))
  const history = [...clients.history]
  for (const op of history) sim.note(op.type === 'read' ? 'read ok' : `swap ${op.outcome}`)
  const setup = [`${cluster.initialDisks.length} initial nodes`, ...new Set(chosen)]
  return { history, reached: sim.reached, summary: `seed ${seed} (${setup.join(', ')})` }
}

/** Reveals lost writes. Lost disks can end the quorum for good, so the reads may fail. */
async function readAfterHealing(cluster: Cluster, clients: Clients): Promise<void> {
  const { sim } = cluster
  cluster.delayRate = 0
  cluster.lossRate = 0
  for (const host of cluster.hosts) {
    host.blocked.clear()
    Object.assign(host.disk, { isFull: false, hungUntilMs: 0, latencyMs: { records: 5, votes: 5 } })
    cluster.start(host)
    host.node.view.claimsToBeOldest = false
  }
  const unread = new Set(KEYS)
  for (let attempt = 0; attempt < 4 && unread.size > 0; attempt++) {
    await cluster.run(1_000 * attempt)
    const node = sim.pick(cluster.nodes.filter(({ isServing }) => isServing))
    if (node === undefined) continue
    for (const key of KEYS) void clients.read(node, key).then((ok) => ok && unread.delete(key))
    await cluster.run(500)
  }
  if (unread.size === 0) sim.note('run ended with a quorum')
}
