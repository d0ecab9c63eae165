import type { Reporter, TestModule } from 'vitest/node'
import { SEED } from './seed.ts'

/**
 * Ends a failed run with the command that repeats it:
 *
 *     The same random numbers again: PIKO_SEED=1968373687 npx vitest run src/std/duration.test.ts
 */
export class ReplayHint implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], unhandledErrors: readonly unknown[]): void {
    const files = modules.filter((module) => !module.ok()).map((module) => module.relativeModuleId)
    if (files.length === 0 && unhandledErrors.length === 0) return
    const command = [`PIKO_SEED=${SEED} npx vitest run`, ...files].join(' ')
    console.log(`The same random numbers again: ${command}`)
  }
}
