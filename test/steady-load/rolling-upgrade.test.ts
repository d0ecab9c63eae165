import { expect, test } from 'vitest'
import { whyNoHaproxy } from '../long-running/cluster/haproxy.ts'
import { runUpgrade } from '../long-running/soak/campaign.ts'
import {
  buildRelease,
  PREVIOUS_RELEASES,
  whyNoPreviousRelease,
} from '../support/piko/previous-release.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** A cluster under load is upgraded from an earlier release, node by node, and goes back. */

skipTestsIf(whyNoHaproxy() ?? whyNoPreviousRelease())

test.each(PREVIOUS_RELEASES)(
  'a rolling upgrade from $version and a rollback fail no request and duplicate no POST',
  async ({ commit }) => {
    const previous = await buildRelease(commit)
    const report = await runUpgrade({
      previous: previous.program,
      rate: 60,
      shutdownDelayMs: 800,
      // On a busy machine a program may stand still for seconds; what it has begun must not be cut.
      gracePeriodMs: 15_000,
      connectionMs: 1_500,
      say: () => {},
    })
    const failures = report.orderly.map(({ name, failuresByCause }) => [name, failuresByCause])
    expect(failures).toEqual(report.orderly.map(({ name }) => [name, {}]))
    expect(report.orderly).toHaveLength(7)
    expect(report.unsettled).toEqual([])
    expect(report.duplicates).toEqual([])
    expect(report.orders).toBeGreaterThan(100)
    expect(report.done).toMatchObject({ upgrade: expect.any(Number), tcp: expect.any(Number) })
  },
)
