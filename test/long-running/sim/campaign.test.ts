import { expect, test } from 'vitest'
import { allRareStates } from './rare-states.ts'
import { runSeed } from './run-seed.ts'

/** The rarest fault of checkers.test.ts shows within so many runs; `npm run sim` makes more. */
const SEEDS = 100

test(`simulator: ${SEEDS} runs violate no invariant, converge, and cover every rare state`, () => {
  const coverage = allRareStates()
  const violations: string[] = []
  for (let seed = 1; seed <= SEEDS; seed++) {
    const result = runSeed({ seed })
    coverage.add(result.coverage)
    if (result.violation !== undefined) {
      violations.push(`npm run sim -- --seed ${seed}: ${result.violation.message}`)
    }
  }
  expect(violations).toEqual([])
  expect(coverage.unreached).toEqual([])
}, 600_000)

test('simulator: the trace depends only on the seed', () => {
  const hashes = [11, 11, 12].map((seed) => runSeed({ seed }).hash)
  expect(hashes[0]).toBe(hashes[1])
  expect(hashes[0]).not.toBe(hashes[2])
})
