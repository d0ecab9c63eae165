import { mkdirSync, writeFileSync } from 'node:fs'
import { CHARTS } from './docs/chart-files.ts'
import { requireTool, captureOutput, runScript } from './release/tools.ts'

/**
 * Lints the Helm charts and renders them to plain manifests, in deploy/kubernetes or in the
 * directory that the first argument names.
 */
const outDir = process.argv[2] ?? 'deploy/kubernetes'
const KUBERNETES_VERSION = '1.31.0'

/**
 * Extra Helm flags per chart. The cluster Secret is not rendered, because users create it before
 * applying the manifests. Pods read the ConfigMap, so that users have one copy to edit.
 */
const HELM_VALUE_FLAGS: Readonly<Record<string, readonly string[]>> = {
  piko: ['--set', 'clusterSecret.existingSecret=piko-cluster,configSource=configMap'],
  'piko-agent': ['--set', 'configSource=configMap'],
}

const GENERATED_HEADER =
  '# Rendered from deploy/helm by `make chart`; change the chart, not this file.'

const SECRET_INSTRUCTIONS = [
  '# Create the Secret piko-cluster first:',
  '#   kubectl -n piko create secret generic piko-cluster \\',
  '#   --from-literal=cluster-secret="$(head -c 36 /dev/urandom | base64)"',
]

/**
 * The monitoring resources. They are rendered to a separate file, since clusters without the
 * Prometheus Operator reject them.
 */
const MONITORING = {
  templates: ['podmonitor', 'alerts', 'dashboards'],
  values: ['podMonitor.enabled', 'prometheusRule.enabled', 'dashboards.enabled'],
  note: '# For the Prometheus Operator and the Grafana sidecar.',
}

function renderChart(name: string, flags: readonly string[]): string {
  const releaseFlags = ['--namespace', 'piko', '--kube-version', KUBERNETES_VERSION]
  const args = ['template', name, `deploy/helm/${name}`, ...releaseFlags, ...flags]
  // Helm versions differ in whether they keep the blank lines at the end of a document.
  return captureOutput('helm', args).replaceAll(/\s+\n---$/gm, '\n---')
}

function writeManifest(name: string, ...lines: readonly string[]): void {
  writeFileSync(`${outDir}/${name}.yaml`, `${[GENERATED_HEADER, ...lines].join('\n')}\n`)
}

await runScript(() => {
  requireTool('helm', 'see https://helm.sh/docs/intro/install')
  mkdirSync(outDir, { recursive: true })
  for (const { name } of CHARTS) {
    const lintOutput = captureOutput('helm', ['lint', '--strict', `deploy/helm/${name}`])
    process.stdout.write(`${lintOutput}\n`)
    writeManifest(name, ...SECRET_INSTRUCTIONS, renderChart(name, HELM_VALUE_FLAGS[name] ?? []))
  }
  const { templates, values, note } = MONITORING
  const flags = [
    ...values.flatMap((value) => ['--set', `${value}=true`]),
    ...templates.flatMap((template) => ['--show-only', `templates/${template}.yaml`]),
  ]
  writeManifest('monitoring', note, ...CHARTS.map(({ name }) => renderChart(name, flags)))
})
