import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, test } from 'vitest'
import { releases } from '../releases/releases.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { copyChart, scratchFolder, whyNoHelm } from './helm.ts'

/** Scripts copy the README's Kubernetes commands, so the latest release's must keep working. */

skipTestsIf(whyNoHelm())

/** Runs a README's commands with this build and chart, but renders instead of installing. */
function renderReadme(readme: string): string {
  const text = readme.replaceAll('\\\n', '')
  const [, initArgs] = /^piko (init .*--for kubernetes.*)$/m.exec(text)
  const [, helmArgs] = /^helm install (.*)$/m.exec(text)
  const cwd = scratchFolder()
  copyChart('piko', join(cwd, 'deploy/helm'))
  const script = `"$0" ${initArgs}\nhelm template --kube-version 1.31.0 ${helmArgs}`
  return execFileSync('sh', ['-ec', script, resolve(BUNDLE)], {
    cwd,
    encoding: 'utf8',
    stdio: 'pipe',
  })
}

test('the commands in the current README render the chart', () => {
  expect(renderReadme(readFileSync('README.md', 'utf8'))).toContain('kind: StatefulSet')
})

test("the commands in the latest release's README render the chart", () => {
  const { commit } = releases().at(-1)
  const readme = execFileSync('git', ['show', `${commit}:README.md`], { encoding: 'utf8' })
  expect(renderReadme(readme)).toContain('kind: StatefulSet')
})
