import { test, expect } from 'vitest'
import { runAbsenceSeed } from './records/absence-run.ts'
import { RecordRun, runRecordSeed } from './records/record-run.ts'
import { SimDisk } from './records/sim-disk.ts'

const SEEDS = 36

/** The runs only compute, for half a minute, and share the processors with other files. */
const SLOW = { timeout: 600_000 }

test(
  `${SEEDS} simulated runs of records, readiness, events and webhooks violate no invariant`,
  SLOW,
  async () => {
    const reached = new Set<string>()
    for (let seed = 1; seed <= SEEDS; seed++) {
      const result = await runRecordSeed(seed)
      for (const situation of result.reached.keys()) reached.add(situation)
      const again = `npm run long-test -- sim:records --runs 1 --seed ${seed}`
      expect(result.violation && `${again}: ${result.violation}`).toBeUndefined()
    }
    const situations = [
      'all holders down',
      'event left on a disk',
      'event sent twice',
      'handed over',
      'held',
      'informant lacked a write',
      'missed event sent',
      'named',
      'refused',
      'uninformed',
      'write fetched at start',
      'write read at start',
    ]
    expect(situations.filter((situation) => !reached.has(situation))).toEqual([])
  },
)

test.each([1, 2, 3, 4, 5, 6])(
  'months-long node outages and clock skew violate no record invariant (seed %d)',
  async (seed) => {
    expect((await runAbsenceSeed(seed)).violation).toBeUndefined()
  },
)

/** Runs what chance makes too seldom on three calm nodes, and heals. Returns the violations. */
async function violationsOf(
  { seeds, hasDisks }: { seeds: number; hasDisks: boolean },
  scenario: (run: RecordRun) => Promise<void>,
): Promise<string[]> {
  const violations: string[] = []
  for (let seed = 1; seed <= seeds; seed++) {
    const machines = ['n0', 'n1', 'n2'].map((id) => {
      return { id, disk: hasDisks ? new SimDisk() : undefined, skewMs: 0 }
    })
    const run = new RecordRun(seed, machines)
    run.startAll()
    await run.sim.run(7_000 + 1_000 * run.sim.random())
    await scenario(run)
    await run.heal()
    if (run.sim.violation !== undefined) violations.push(`seed ${seed} ${run.sim.violation}`)
  }
  return violations
}

test('a node that sees its peers but cannot fetch their records does not become ready', async () => {
  const violations = await violationsOf({ seeds: 2, hasDisks: false }, async (run) => {
    const { sim } = run
    void run.records.write(sim.pick(sim.members))
    await sim.run(100)
    sim.failingCalls.add('records.pull')
    run.kill(sim.pick(sim.members))
    run.startAll()
    await sim.run(5_000)
    sim.failingCalls.clear()
  })
  expect(violations).toEqual([])
})

test('events emitted just before all nodes stop are not lost', async () => {
  const violations = await violationsOf({ seeds: 8, hasDisks: true }, async (run) => {
    const { sim, events } = run
    events.failReceiver()
    events.emit(sim.pick(sim.members))
    for (const node of sim.members) void run.stop(node)
    await sim.run(3_000)
  })
  expect(violations).toEqual([])
})

test('events from the same millisecond stay in order when a node receives them over two paths', async () => {
  const violations = await violationsOf({ seeds: 8, hasDisks: false }, async (run) => {
    const { sim, events } = run
    const source = sim.pick(sim.members)
    events.failReceiver()
    events.emit(source, 3)
    // The first event has arrived, and the call with the other two may not have.
    await sim.run(10)
    sim.silence([source.id], [sim.pick(sim.members).id, 'n0'])
    await sim.run(50)
    run.kill(source)
    await sim.run(25_000)
  })
  expect(violations).toEqual([])
})
