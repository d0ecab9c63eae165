import { expect, test } from 'vitest'
import { repetitions } from '../../support/runner/repetitions.ts'
import { checkSeeds, runSeed } from './consensus/consensus-run.ts'

const BATCH_SIZE = 30
const check = async (first) =>
  checkSeeds(Array.from({ length: BATCH_SIZE }, (_, index) => first + index))

// The consensus mutants run this with more seeds, under the mutant runner's timeout.
test('simulated compare-and-set histories are linearizable', { timeout: 600_000 }, async () => {
  // Replay: npm run long-test -- sim:consensus --seed <seed> --trace <file>
  const { failures, counts } = await check(1)
  expect(failures).toEqual([])
  for (let seed = 1 + BATCH_SIZE; seed <= repetitions(BATCH_SIZE); seed += BATCH_SIZE)
    expect((await check(seed)).failures).toEqual([])
  expect(counts.unreached).toEqual([])
})

test('a seed always gives the same history', async () => {
  expect(await runSeed(1)).toEqual(await runSeed(1))
})
