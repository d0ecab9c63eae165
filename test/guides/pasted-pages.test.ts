import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { pagesUnder, stepsOf } from './page-steps.ts'
import { ReaderShell } from './reader-shell.ts'

/** Getting started and each page under "Guides" in the index, pasted as a reader pastes them. */

skipTestsIf(whyNoNamespaces())

/** Needs a Kubernetes cluster, so `make test-kubernetes` runs it. */
const KUBECTL_GUIDE = 'guides/kubectl.md'

const PAGES = ['getting-started.md', ...pagesUnder('Guides')].filter(
  (page) => page !== KUBECTL_GUIDE,
)

test('the docs index lists more than four guides under "Guides"', () => {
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
