import { beforeEach } from 'vitest'

/**
 * Skips every test of the file, or of the `describe` block that calls it, when the machine lacks a
 * tool. `obstacle` names the tool and the command that installs it; undefined runs the tests. The
 * end of a run lists the skipped tests by these texts.
 */
export function skipTestsIf(obstacle: string | undefined): void {
  beforeEach(({ skip }) => {
    if (obstacle !== undefined) skip(obstacle)
  })
}

/** The reason to skip a slow variant of a test, or undefined under `make test-all`. */
export const ONLY_IN_TEST_ALL =
  process.env['PIKO_TEST_ALL'] === '1' ? undefined : 'slow variants run with PIKO_TEST_ALL=1'
