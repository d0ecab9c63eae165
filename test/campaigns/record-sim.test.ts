import { test, expect } from 'vitest'
import { runRecordSeed } from './sim/records/record-run.ts'

const SEEDS = 36

test(`records: ${SEEDS} simulated runs keep all invariants`, async () => {
  const violations: string[] = []
  const reached = new Set<string>()
  for (let seed = 1; seed <= SEEDS; seed++) {
    const result = await runRecordSeed(seed)
    for (const situation of result.reached.keys()) reached.add(situation)
    if (result.violation === undefined) continue
    violations.push(`npm run campaign -- sim:records --runs 1 --seed ${seed}: ${result.violation}`)
  }
  expect(violations).toEqual([])
  expect([...reached].sort()).toEqual(['handed over', 'held', 'named', 'refused'])
})
