import { expect, test } from 'vitest'
import { BUNDLE } from '../../support/piko/running-program.ts'
import { skipTestsIf } from '../../support/runner/skip-tests-if.ts'
import { whyNoMemoryGroups } from './memory-group.ts'
import { runScenario } from './scenario.ts'

skipTestsIf(whyNoMemoryGroups())

test('an agent in a small container survives more responses than its uplink carries', async () => {
  const load = { client: 'download', count: 1_000, rate: 500, byteCount: 200_000, holdMs: 5_000 }
  const result = await runScenario([process.execPath, BUNDLE], {
    ...load,
    hasSlowUplink: true,
    agentMib: 96,
  })
  expect(result.deadPrograms, `peaks in MiB: ${result.memory.join(', ')}`).toEqual([])
  expect(result.recoveryMs).not.toBe(Infinity)
  expect(result.outcomes.intact).toBeGreaterThan(0)
  expect(result.outcomes.damaged ?? result.outcomes.hung).toBeUndefined()
})

test.each([
  ['HTTP/1.1', 'post'],
  ['HTTP/2', 'postToHttp2'],
])(
  'an agent in a small container survives an %s service that answers many POSTs at once',
  async (_, client) => {
    const load = { client, count: 1_000, rate: 500, byteCount: 1_000_000, holdMs: 2_000 }
    const result = await runScenario([process.execPath, BUNDLE], {
      ...load,
      isHeld: true,
      agentMib: 96,
    })
    expect(result.deadPrograms, `peaks in MiB: ${result.memory.join(', ')}`).toEqual([])
    expect(result.recoveryMs).not.toBe(Infinity)
    expect(result.outcomes.damaged ?? result.outcomes.hung).toBeUndefined()
  },
)
