import { beforeEach } from 'vitest'

/**
 * Skips every test of the file, or of the calling `describe` block, when the machine lacks a tool.
 * `reason` names the tool and the command that installs it. If it is undefined, the tests run. The
 * summary of a run groups skipped tests by reason.
 */
export function skipTestsIf(reason: string | undefined): void {
  beforeEach(({ skip }) => {
    if (reason !== undefined) skip(reason)
  })
}

/** The reason to skip a slow variant of a test, or undefined under `make test-all`. */
export const ONLY_IN_TEST_ALL =
  process.env['PIKO_TEST_ALL'] === '1' ? undefined : 'slow variants run with PIKO_TEST_ALL=1'
