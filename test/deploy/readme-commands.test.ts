import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, test } from 'vitest'
import { releases } from '../releases/releases.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { copyChart, scratchFolder, whyNoHelm } from './helm.ts'

/** Scripts copy the README's Kubernetes commands, so those of every release must keep working. */

skipTestsIf(whyNoHelm())

/** The READMEs whose commands now fail, and the Helm flag that the upgrade notes add. */
const ACCEPTED_BREAKS = [
  {
    version: '0.6.0',
    page: 'docs/manage/upgrading/1.1.0.md',
    remedy: '--set-file publicKeys.signing=piko/public.pem,publicKeys.admin=piko/admin-public.pem',
  },
]

const RELEASES = releases()
/** Earlier READMEs have no Helm commands. */
const FIRST_WITH_HELM = RELEASES.findIndex(({ version }) => version === '0.6.0')
const WORKING_RELEASES = RELEASES.slice(FIRST_WITH_HELM).filter(({ version }) =>
  ACCEPTED_BREAKS.every((accepted) => accepted.version !== version),
)

function readReadme(version: string): string {
  const { commit } = RELEASES.find((release) => release.version === version)
  return execFileSync('git', ['show', `${commit}:README.md`], { encoding: 'utf8' })
}

/** Runs a README's commands with this build and chart, but renders instead of installing. */
function renderReadme(readme: string, extraFlags = ''): string {
  const text = readme.replaceAll('\\\n', '')
  const [, initArgs] = /^piko (init .*--for kubernetes.*)$/m.exec(text)
  const [, helmArgs] = /^helm install (.*)$/m.exec(text)
  const cwd = scratchFolder()
  copyChart('piko', join(cwd, 'deploy/helm'))
  const script = `"$0" ${initArgs}\nhelm template --kube-version 1.31.0 ${extraFlags} ${helmArgs}`
  return execFileSync('sh', ['-ec', script, resolve(BUNDLE)], {
    cwd,
    encoding: 'utf8',
    stdio: 'pipe',
  })
}

test('the commands in the current README render the chart', () => {
  expect(renderReadme(readFileSync('README.md', 'utf8'))).toContain('kind: StatefulSet')
})

test.each(WORKING_RELEASES)(
  'the commands in the README of $version render the chart',
  ({ version }) => {
    expect(renderReadme(readReadme(version))).toContain('kind: StatefulSet')
  },
)

test.each(ACCEPTED_BREAKS)(
  'the commands in the README of $version need the remedy in the upgrade notes',
  ({ version, page, remedy }) => {
    expect(() => renderReadme(readReadme(version))).toThrow(remedy)
    expect(renderReadme(readReadme(version), remedy)).toContain('kind: StatefulSet')
    expect(readFileSync(page, 'utf8')).toContain(remedy)
  },
)
