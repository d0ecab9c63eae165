import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import type { TestProjectInlineConfiguration } from 'vitest/config'
import { QUICK_SYSTEM_TESTS } from './test/repository/quick-system-tests.ts'
import { LongFilesFirst } from './test/support/runner/long-files-first.ts'
import { ProgressReporter } from './test/support/runner/progress-reporter.ts'
import { ReplayHint } from './test/support/runner/replay-hint.ts'
import { SEED } from './test/support/runner/seed.ts'
import { SkippedTests } from './test/support/runner/skipped-tests.ts'
import { SlowestFiles } from './test/support/runner/slowest-files.ts'

/**
 * A generous timeout that only catches hung tests, so that a busy machine does not cause failures.
 */
const TIMEOUT_MS = 120_000

const TAGS = [{ name: 'slow', description: 'Runs in make test-slow instead of make test.' }]

function project(
  name: string,
  include: string[],
  options: TestProjectInlineConfiguration['test'] = {},
): TestProjectInlineConfiguration {
  return {
    test: {
      name,
      include,
      tags: TAGS,
      setupFiles: [
        'test/support/runner/seed-randomness.ts',
        'test/support/runner/processor-time.ts',
      ],
      // Modules are stateless, so test files can share them. This cuts CPU time to a third.
      isolate: false,
      // Cache compiled modules on disk, keyed by content, across projects and runs.
      experimental: { fsModuleCache: true },
      testTimeout: TIMEOUT_MS,
      hookTimeout: TIMEOUT_MS,
      expect: { poll: { timeout: TIMEOUT_MS / 2 } },
      ...options,
      env: { PIKO_SEED: String(SEED), ...options.env },
    },
  }
}

/**
 * Skips loading the machine's extra CA certificates. They add 60 ms to each process start, and
 * these tests only connect to loopback.
 */
const ON_LOOPBACK = { NODE_EXTRA_CA_CERTS: '' }

/**
 * Makes V8 wait longer before it optimizes a function. Most code in a test runs too briefly to
 * repay the compilation. Later versions of Node reject the flag.
 */
const DELAY_OPTIMIZATION = process.version.startsWith('v20.') ? ['--interrupt-budget=600000'] : []

/** Quick tests are CPU-bound, and every additional worker would have to load all modules again. */
const QUICK = {
  maxWorkers: availableParallelism() + 1,
  execArgv: DELAY_OPTIMIZATION,
  sequence: { groupOrder: 1 },
  env: ON_LOOPBACK,
}

/**
 * Returns project options that run test files one at a time, after all projects with a lower
 * `groupOrder`.
 */
const alone = (groupOrder: number) => ({
  isolate: true,
  fileParallelism: false,
  sequence: { groupOrder },
  testTimeout: 2 * TIMEOUT_MS,
})

export default defineConfig({
  test: {
    reporters: [new SlowestFiles(), new SkippedTests(), new ProgressReporter(), new ReplayHint()],
    tags: TAGS,
    sequence: { sequencer: LongFilesFirst },
    globalSetup: 'test/support/runner/temporary-directory.ts',
    // Use more workers than cores, because system tests mostly wait for child processes.
    maxWorkers: 2 * availableParallelism() + 1,
    projects: [
      // Run by `make check`.
      project('repository', ['test/repository/*.test.ts'], QUICK),
      // Run by `make test` and `make test-slow`.
      project(
        'unit',
        ['{dashboard,src}/**/*.test.ts', 'test/{contracts,tooling}/*.test.ts'],
        QUICK,
      ),
      project('system-quick', QUICK_SYSTEM_TESTS, QUICK),
      // Run by `make test-system`.
      project('system', ['test/{conformance,system}/**/*.test.ts'], {
        exclude: QUICK_SYSTEM_TESTS,
        env: ON_LOOPBACK,
      }),
      // Run by `make test-integration`. These suites share one project, because each project
      // starts its own workers, which load all modules again.
      project('integration', [
        'test/{browser,consumers,fault-injection,guides,infrastructure,packaging}/*.test.ts',
        'test/long-running/**/*.test.ts',
      ]),
      // Load tests run alone, because their clients send at a fixed rate and tolerate no failures.
      // A CPU-starved service would accept connections more slowly than they arrive.
      project('load', ['test/steady-load/*.test.ts'], alone(2)),
      // Run by `make test-docs`, which builds the site.
      project('site', ['test/site/*.test.ts']),
      // Run by `make test-systemd`, which prepares the test machines.
      project('systemd', ['test/systemd/*.test.ts'], alone(5)),
      // Run by `make test-all`. The files run one at a time, because they share the ports of one
      // network namespace.
      project('deploy', ['test/deploy/**/*.test.ts'], alone(3)),
      // Run by `make test-kubernetes`, which starts the Kubernetes cluster.
      project('kubernetes', ['test/kubernetes/*.test.ts'], alone(4)),
    ],
  },
})
