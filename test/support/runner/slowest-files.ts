import type { Reporter, TestModule } from 'vitest/node'

const SHOWN = 20

/**
 * With `CI` set, lists a run's slowest files. Several files run at once, so the time on the
 * clock includes waiting for a core; the processor time is the file's own.
 *
 *     The 20 slowest files:
 *        clock  processor
 *       41.2 s     17.9 s  test/system/http/http-exchanges.test.ts
 */
export class SlowestFiles implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    if (modules.length < 3 || process.env['CI'] === undefined) return
    const slowest = modules
      .map((module) => ({
        clock: module.diagnostic().duration / 1_000,
        processor: (module.meta() as { processorSeconds?: number }).processorSeconds ?? 0,
        path: module.relativeModuleId,
      }))
      .sort((a, b) => b.clock - a.clock)
      .slice(0, SHOWN)
    console.log(`The ${slowest.length} slowest files:\n     clock  processor`)
    for (const { clock, processor, path } of slowest) {
      console.log(`${column(clock, 10)}${column(processor, 11)}  ${path}`)
    }
  }
}

function column(seconds: number, width: number): string {
  return `${seconds.toFixed(1)} s`.padStart(width)
}
