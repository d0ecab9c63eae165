import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import type { TestProjectInlineConfiguration } from 'vitest/config'
import { LongFilesFirst } from './test/support/long-files-first.ts'
import { ReplayHint } from './test/support/replay-hint.ts'
import { SEED } from './test/support/seed.ts'
import { SkippedTests } from './test/support/skipped-tests.ts'
import { SlowestFiles } from './test/support/slowest-files.ts'

/** Only ends tests that hang: a machine that is busy is just slow. */
const TIMEOUT_MS = 120_000

function project(
  name: string,
  include: string[],
  options: TestProjectInlineConfiguration['test'] = {},
): TestProjectInlineConfiguration {
  return {
    test: {
      name,
      include,
      setupFiles: ['test/support/seed-randomness.ts', 'test/support/processor-time.ts'],
      // Modules have no state, so files can share them: a third of the processor time.
      isolate: false,
      // Compiled modules are kept by their content, for all projects and later runs.
      experimental: { fsModuleCache: true },
      testTimeout: TIMEOUT_MS,
      hookTimeout: TIMEOUT_MS,
      expect: { poll: { timeout: TIMEOUT_MS / 2 } },
      ...options,
      env: { PIKO_SEED: String(SEED), ...options.env },
    },
  }
}

/** The machine's own authorities would cost each program 60 ms, and no test asks their hosts. */
const ON_LOOPBACK = { NODE_EXTRA_CA_CERTS: '' }

/** Each file runs alone, after those of lower groups. */
const alone = (groupOrder: number) => ({
  isolate: true,
  fileParallelism: false,
  sequence: { groupOrder },
  testTimeout: 2 * TIMEOUT_MS,
})

export default defineConfig({
  test: {
    reporters: ['default', new SlowestFiles(), new SkippedTests(), new ReplayHint()],
    sequence: { sequencer: LongFilesFirst },
    globalSetup: 'test/support/temporary-folder.ts',
    // System tests wait for programs most of the time.
    maxWorkers: 2 * availableParallelism() + 1,
    projects: [
      // make test
      project('unit', ['{dashboard,src}/**/*.test.ts', 'test/*.test.ts'], {
        // These seldom wait, and each further worker would load all modules again.
        maxWorkers: availableParallelism() + 1,
        sequence: { groupOrder: 1 },
      }),
      project('system', ['test/{conformance,system}/**/*.test.ts'], { env: ON_LOOPBACK }),
      // make test-rest
      // One project, because each project starts workers of its own, which load all modules again.
      project('programs', [
        'test/{browser,consumers,fault-injection,guides,infrastructure,packaging}/*.test.ts',
        'test/long-running/**/*.test.ts',
      ]),
      // Their clients send at a fixed rate and allow no failure: a service without processor time
      // accepts connections more slowly than they arrive.
      project('load', ['test/steady-load/*.test.ts'], alone(2)),
      // make test-systemd, which prepares the machines.
      project('systemd', ['test/systemd/*.test.ts'], alone(5)),
      // make test-all. They share the ports of one network namespace.
      project('deploy', ['test/deploy/**/*.test.ts'], alone(3)),
      // make test-kubernetes, which starts the cluster.
      project('kubernetes', ['test/kubernetes/*.test.ts'], alone(4)),
    ],
  },
})
