import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { whyNoNamespaces } from '../support/network-namespaces.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'
import { pagesUnder, stepsOf } from './page-steps.ts'
import { ReaderShell } from './reader-shell.ts'

/** Getting started and each page under "Jobs" in the index, pasted as a reader pastes them. */

skipTestsIf(whyNoNamespaces())

const PAGES = ['getting-started.md', ...pagesUnder('Jobs')]

test('the docs index lists more than four guides under "Jobs"', () => {
  expect(PAGES.length).toBeGreaterThan(5)
})

test.each(PAGES)(
  'the commands in %s work when pasted into a shell',
  async (page) => {
    const steps = stepsOf(readFileSync(join('docs', page), 'utf8'))
    expect(steps.some((step) => step.kind === 'run' && step.shown)).toBe(true)
    const shell = new ReaderShell()
    for (const step of steps) await shell.paste(step)
  },
  600_000,
)
