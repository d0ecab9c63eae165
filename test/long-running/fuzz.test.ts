import { expect, test } from 'vitest'
import { SEED } from '../support/runner/seed.ts'
import { runBatch } from './fuzz/fuzz-batch.ts'
import { TARGETS } from './fuzz/targets.ts'
import { repetitions } from '../support/runner/repetitions.ts'

/**
 * The short form of `npm run fuzz`. A failure prints its seed: `npm run fuzz -- --seed S --target
 * T` starts with the same inputs.
 */
const INPUTS = repetitions(60)

test.each(TARGETS)('fuzz target $name: its invariants hold for random inputs', async (target) => {
  const failure = await runBatch(target, { seed: SEED, count: INPUTS })
  await target.dispose?.()
  expect(failure?.report).toBeUndefined()
})
