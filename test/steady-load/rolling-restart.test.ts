import { expect, onTestFailed, test } from 'vitest'
import { whyNoHaproxy } from '../long-running/cluster/haproxy.ts'
import { runCampaign } from '../long-running/soak/campaign.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Every node of a cluster is restarted behind a load balancer, and no client notices. */

skipTestsIf(whyNoHaproxy())

test('a rolling restart under load fails no request and duplicates no POST', async () => {
  const steps = []
  onTestFailed(() => void process.stderr.write(['Finished steps:', ...steps, ''].join('\n')))
  const report = await runCampaign({
    rate: 60,
    rounds: 1,
    shutdownDelayMs: 1_000,
    // On a busy machine a program may stand still for seconds; what it has begun must not be cut.
    gracePeriodMs: 15_000,
    connectionMs: 1_500,
    kills: false,
    say: (line) => steps.push(line),
  })
  const failures = report.orderly.map(({ name, failuresByCause }) => [name, failuresByCause])
  expect(failures).toEqual(report.orderly.map(({ name }) => [name, {}]))
  expect(report.unsettled).toEqual([])
  expect(report.duplicates).toEqual([])
  expect(report.done).toMatchObject({ upgrade: expect.any(Number), tcp: expect.any(Number) })
  for (const kind of ['get', 'post', 'slow', 'upload', 'download', 'events'] as const) {
    expect([kind, report.done[kind] ?? 0]).toEqual([kind, expect.toSatisfy((n: number) => n > 10)])
  }
})
