import type { Reporter, TestModule, Vitest } from 'vitest/node'

/**
 * Lists the skipped tests at the end of a run, with the reasons:
 *
 *     2 tests were skipped: haproxy is not installed (apt-get install haproxy)
 *       test/steady-load/rolling-restart.test.ts, test/steady-load/rolling-upgrade.test.ts
 */
export class SkippedTests implements Reporter {
  private tagsFilter: string | undefined

  onInit({ config }: Vitest): void {
    this.tagsFilter = config.tagsFilter?.join()
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const byReason = new Map<string, string[]>()
    for (const module of modules) {
      for (const test of module.children.allTests('skipped')) {
        // Omit tests that only the tag filter skipped, because another make target runs them.
        if (this.tagsFilter === (test.tags.includes('slow') ? '!slow' : 'slow')) continue
        const result = test.result()
        const reason = (result.state === 'skipped' && result.note) || 'no reason is given'
        byReason.set(reason, [...(byReason.get(reason) ?? []), module.relativeModuleId])
      }
    }
    if (this.tagsFilter === '!slow')
      console.log('Slow cases were skipped: make test-slow runs them')
    for (const [reason, files] of byReason) {
      const tests = files.length === 1 ? '1 test was' : `${files.length} tests were`
      console.log(`${tests} skipped: ${reason}\n  ${[...new Set(files)].join(', ')}`)
    }
  }
}
