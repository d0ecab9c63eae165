import { expect, test } from 'vitest'
import { SEED } from '../../support/runner/seed.ts'
import { CLEAN_REQUESTS, runCampaign } from './campaign.ts'

test('chaos: connections that fail at any byte cause no leaks and no wrong responses', async () => {
  const report = await runCampaign({
    seed: SEED,
    clients: 16,
    shouldContinue: (requests) => requests < 1_000,
  })
  expect(report.verdicts.wrong).toBe(0)
  expect(report.leftovers).toEqual({ requests: 0, streams: 0, exchanges: 0 })
  expect(report.cleanAnswers).toBe(CLEAN_REQUESTS)
  // A run without failures or without successes proves nothing.
  expect(report.kills).toBeGreaterThan(30)
  expect(report.verdicts.right).toBeGreaterThan(100)
}, 120_000)
