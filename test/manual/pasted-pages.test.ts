import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { PATIENCE_MS } from '../support/eventually.ts'
import { whyNoNamespaces } from '../support/network-namespaces.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'
import { outputPattern, stepsOf } from './page-steps.ts'
import { ReaderShell } from './reader-shell.ts'

/** Getting started and each page under "Jobs" in the index, pasted as a reader pastes them. */

skipTestsIf(whyNoNamespaces())

const [, jobs = ''] = /^## Jobs\n([^]*?)^## /m.exec(readFileSync('docs/README.md', 'utf8')) ?? []
const linked = Array.from(jobs.matchAll(/\]\(([^)#]+)\)/g), ([, to]) => to)
const PAGES = [...new Set(['getting-started.md', ...linked])]

/** A reader is slower than the programs that they start; the test repeats a command instead. */
const AS_A_READER = {
  timeout: Number(process.env['PIKO_PATIENCE_MS'] ?? PATIENCE_MS),
  interval: 200,
}

test('the index has job guides', () => {
  expect(PAGES.length).toBeGreaterThan(5)
})

test.each(PAGES)(
  '%s works when pasted',
  async (page) => {
    const steps = stepsOf(readFileSync(join('docs', `${page}`), 'utf8'))
    expect(steps.some((step) => step.kind === 'run' && step.shown)).toBe(true)
    const shell = new ReaderShell()
    for (const step of steps) {
      if (step.kind === 'save') {
        shell.save(step.name, step.text)
        continue
      }
      const { command, shown = '' } = step
      const inBackground = /^([^]*) &(?: +#.*)?$/.exec(command)?.[1]
      const printed = inBackground === undefined ? undefined : await shell.begin(inBackground)
      // The next command would fail, or wait before its next dial, while this program starts.
      if (printed && command.startsWith('piko ')) await vi.waitUntil(printed, AS_A_READER)
      await vi.waitFor(async () => {
        const { code, output } = printed ? { code: 0, output: printed() } : await shell.run(command)
        if (shown === '' ? code === 0 : outputPattern(shown).test(output)) return
        const wanted = shown === '' ? 'exit code 0' : shown
        const got = `got, with exit code ${code}:\n${output}\n${shell.jobLogs()}`
        throw new Error(`$ ${command}\nexpected:\n${wanted}\n${got}`)
      }, AS_A_READER)
    }
  },
  600_000,
)
