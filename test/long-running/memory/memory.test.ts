import { expect, test } from 'vitest'
import { BUNDLE } from '../../support/piko/running-program.ts'
import { skipTestsIf } from '../../support/runner/skip-tests-if.ts'
import { whyNoMemoryGroups } from './memory-group.ts'
import { runScenario } from './scenario.ts'

skipTestsIf(whyNoMemoryGroups())

test('an agent in a small container survives more responses than its uplink carries', async () => {
  const load = { client: 'download', count: 1_000, rate: 500, byteCount: 200_000 }
  const result = await runScenario([process.execPath, BUNDLE], {
    ...load,
    // A full agent can exceed its limit when many responses arrive or resume at once (see
    // docs/reference/benchmarks.md). To avoid both, bound the requests in transit, and let most of
    // the backlog drain before the uplink becomes fast.
    inTransitMax: 10,
    holdMs: 20_000,
    // The first few readers may all be ones that the agent has already reset.
    finisherCount: Infinity,
    hasSlowUplink: true,
    agentMib: 96,
  })
  expect(result.deadPrograms, `peaks in MiB: ${result.memory.join(', ')}`).toEqual([])
  expect(result.outcomes.refused).toBeGreaterThan(0)
  expect(result.recoveryMs).not.toBe(Infinity)
  expect(result.outcomes.intact).toBeGreaterThan(0)
  expect(result.outcomes.damaged ?? result.outcomes.hung).toBeUndefined()
})
