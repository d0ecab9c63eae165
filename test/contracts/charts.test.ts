import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { CHARTS, generateChartFiles } from '../../scripts/docs/chart-files.ts'
import { getSecretNames } from '#io/config/read/known-keys.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '#server/settings.ts'

/** The Helm charts, as far as helm is not needed; `make test-deploy` renders them. */

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }

/** The manifests that are rendered from a chart. */
function manifests(name: string) {
  const text = readFileSync(`deploy/kubernetes/${name}.yaml`, 'utf8')
  const objects = parseAllDocuments(text).map((document) => document.toJS() as Manifest | null)
  return objects.filter((object) => object !== null)
}

interface Manifest {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly data?: Readonly<Record<string, string>>
  readonly spec?: { readonly template?: { readonly spec: PodSpec } }
}

interface PodSpec {
  readonly terminationGracePeriodSeconds: number
  readonly automountServiceAccountToken: boolean
  readonly containers: readonly { readonly image: string; readonly securityContext: object }[]
}

test.each([...generateChartFiles()])('%s matches the output of npm run docs', (path, text) => {
  expect(readFileSync(path, 'utf8')).toBe(text)
})

test.each(CHARTS)('chart $name has the same version as the package', ({ name }) => {
  const chart = parse(readFileSync(`deploy/helm/${name}/Chart.yaml`, 'utf8')) as object
  expect(chart).toMatchObject({ version, appVersion: version })
})

test.each(CHARTS)(
  'chart $name: every documented value has a row in the README table',
  ({ name }) => {
    const values = readFileSync(`deploy/helm/${name}/values.yaml`, 'utf8')
    const comments = values.match(/^ *# -- /gm) ?? []
    const rows = readFileSync(`deploy/helm/${name}/README.md`, 'utf8').match(/^\| `/gm) ?? []
    expect(rows.length).toBe(comments.length)
  },
)

test.each(['piko', 'piko-agent'])(
  '%s pods have a restricted security context and a 70 s termination grace period',
  (name) => {
    const pods = manifests(name).flatMap(({ spec }) => spec?.template?.spec ?? [])
    expect(pods).toHaveLength(1)
    for (const pod of pods) {
      expect(pod).toMatchObject({
        terminationGracePeriodSeconds: 70,
        automountServiceAccountToken: false,
        securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
      })
      for (const { image, securityContext } of pod.containers) {
        expect(image).toBe(`piko:${version}`)
        expect(securityContext).toMatchObject({
          allowPrivilegeEscalation: false,
          readOnlyRootFilesystem: true,
          capabilities: { drop: ['ALL'] },
        })
      }
    }
  },
)

test("PodMonitors drop the Prometheus Operator's endpoint label, which would shadow Piko's", () => {
  const monitors = manifests('monitoring').filter(({ kind }) => kind === 'PodMonitor')
  const relabelings = [{ action: 'labeldrop', regex: 'endpoint' }]
  const monitor = { spec: { podMetricsEndpoints: [{ relabelings }] } }
  expect(monitors).toMatchObject([monitor, monitor])
})

test.each(CHARTS)(
  'the rendered manifests contain the current alert rules of chart $name',
  ({ name }) => {
    const alerts = parse(readFileSync(`deploy/helm/${name}/files/alerts.yaml`, 'utf8')) as object
    const rules = manifests('monitoring').filter(({ kind }) => kind === 'PrometheusRule')
    const rendered = rules.find(({ metadata }) => metadata.name === name)?.spec
    expect(rendered, 'run make chart').toEqual(alerts)
  },
)

test('the server configuration that the chart renders is valid', () => {
  const [text = ''] = manifests('piko').flatMap(({ data }) => data?.['server.yaml'] ?? [])
  const folder = mkdtempSync(join(tmpdir(), 'piko-chart-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const secret = join(folder, 'secret')
  writeFileSync(secret, 'a secret of a cluster, which is long enough\n')
  const file = join(folder, 'server.yaml')
  writeFileSync(file, text.replace('/etc/piko/cluster/cluster-secret', secret))
  const config = loadConfig(serverConfig, { file })
  expect(config.cluster.join).toEqual(['piko-nodes'])
  expect(config.cluster.secret.isSet).toBe(true)
  expect(config.shutdown.delayMs).toBeLessThanOrEqual(config.gracePeriodMs / 2)
})

test.each(CHARTS)(
  'chart $name keeps every secret setting out of annotations',
  ({ name, config }) => {
    const templates = readFileSync(`deploy/helm/${name}/templates/_common.tpl`, 'utf8')
    const keys = /\$secretKeys := "(.*)"/.exec(templates)[1].split('|')
    expect(keys).toEqual(expect.arrayContaining(getSecretNames(config)))
  },
)
