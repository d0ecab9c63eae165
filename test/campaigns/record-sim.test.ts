import { test, expect } from 'vitest'
import { runRecordSeed } from './sim/records/record-run.ts'

const SEEDS = 36

test(`${SEEDS} runs of records, readiness, events and webhooks keep all invariants`, async () => {
  const violations: string[] = []
  const reached = new Set<string>()
  for (let seed = 1; seed <= SEEDS; seed++) {
    const result = await runRecordSeed(seed)
    for (const situation of result.reached.keys()) reached.add(situation)
    if (result.violation === undefined) continue
    violations.push(`npm run campaign -- sim:records --runs 1 --seed ${seed}: ${result.violation}`)
  }
  expect(violations).toEqual([])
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
})
