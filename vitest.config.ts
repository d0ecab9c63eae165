import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import { SkippedTests } from './test/support/skipped-tests.ts'

export default defineConfig({
  test: {
    reporters: ['default', new SkippedTests()],
    globalSetup: 'test/support/temporary-folder.ts',
    // System tests wait for programs most of the time.
    maxWorkers: availableParallelism() + 1,
    projects: [
      {
        test: {
          name: 'unit',
          // Modules have no state, so files can share them: a third of the processor time.
          isolate: false,
          include: [
            'dashboard/**/*.test.ts',
            'src/**/*.test.ts',
            'test/*.test.ts',
            'test/campaigns/*.test.ts',
          ],
          // Against tests that hang; a machine that is busy is only slow.
          testTimeout: 30_000,
        },
      },
      {
        test: {
          name: 'sim',
          include: ['test/campaigns/sim/**/*.test.ts'],
          testTimeout: 120_000,
        },
      },
      {
        test: {
          name: 'system',
          // As above: importing the sources for each file took a quarter of the processor time.
          isolate: false,
          include: ['test/{campaigns/chaos,conformance,system}/**/*.test.ts'],
          // Against tests that hang, as above.
          testTimeout: 90_000,
          hookTimeout: 90_000,
        },
      },
      {
        test: {
          name: 'load',
          include: ['test/load/*.test.ts'],
          // Their clients send at a fixed rate and allow no failure, so each file runs alone: a
          // service without processor time accepts connections more slowly than they arrive.
          fileParallelism: false,
          sequence: { groupOrder: 1 },
          testTimeout: 180_000,
          hookTimeout: 90_000,
        },
      },
      {
        test: {
          name: 'consumers',
          include: ['test/consumers/*.test.ts'],
          testTimeout: 120_000,
        },
      },
      {
        test: {
          name: 'deploy',
          include: ['test/deploy/**/*.test.ts'],
          testTimeout: 60_000,
          // They share the ports of one network namespace.
          fileParallelism: false,
        },
      },
    ],
  },
})
