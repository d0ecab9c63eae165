import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { CHARTS } from '../../docs/chart-files.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'

skipTestsIf(whyNoHelm())

function whyNoHelm(): string | undefined {
  try {
    execFileSync('helm', ['version'], { stdio: 'ignore' })
    return undefined
  } catch {
    return 'helm is not installed (make test-deploy)'
  }
}

function helm(...args: readonly string[]): string {
  return execFileSync('helm', args, { encoding: 'utf8', stdio: 'pipe' })
}

function template(name: string, ...flags: readonly string[]): string {
  return helm('template', 'release', `deploy/helm/${name}`, '--kube-version', '1.31.0', ...flags)
}

const MATRIX = CHARTS.flatMap(({ name }) => {
  const folder = `deploy/helm/${name}/tests/values`
  return readdirSync(folder).map((file) => [name, `${folder}/${file}`] as const)
})

test.each(MATRIX)('chart %s renders with %s', (name, file) => {
  helm('lint', '--strict', `deploy/helm/${name}`, '--values', file)
  const documents = parseAllDocuments(template(name, '--values', file))
  expect(documents.flatMap(({ errors }) => errors)).toEqual([])
  expect(documents.length).toBeGreaterThan(3)
})

test.each([
  ['piko', 'config.shutdown.delay=31s', 'more than half of config.grace_period'],
  ['piko', 'terminationGracePeriodSeconds=69', 'pods would be killed'],
  ['piko-agent', 'terminationGracePeriodSeconds=69', 'pods would be killed'],
  ['piko', 'config.grace_period=soon', 'grace_period'],
  ['piko', 'replicaCout=3', 'replicaCout'],
  ['piko', 'config.proxy.timeot=3s', 'timeot'],
])('chart %s refuses %s', (name, value, reason) => {
  expect(() => template(name, '--set', value)).toThrow(reason)
})

test('the URL of the database comes from a Secret, and needs no volume claim', () => {
  const rendered = template('piko', '--set', 'state.urlSecret=my-database')
  expect(rendered).toContain('state_url_file: /etc/piko/database/url')
  expect(rendered).toContain('mountPath: /etc/piko/database')
  expect(rendered).toContain('secretName: my-database')
  expect(rendered).not.toContain('volumeClaimTemplates')
})

test('the manifests are what the charts render', () => {
  const folder = 'deploy/kubernetes'
  const manifests = () =>
    readdirSync(folder).map((name) => [name, readFileSync(`${folder}/${name}`, 'utf8')])
  const before = manifests()
  execFileSync('node', ['--import', 'tsx', 'scripts/chart.ts'], { stdio: 'ignore' })
  expect(manifests()).toEqual(before)
})
