import { editFile, readPackageVersion } from './release/tools.ts'

/**
 * Copies the version in package.json to the files that cannot read it from there. `npm version`
 * runs this script. The manifests are edited rather than rendered, so that it needs no Helm.
 */
const CHART_VERSION = /(?<=^version: ).*|(?<=^appVersion: ')[^']*/gm
const MANIFEST_VERSION =
  /(?<=app\.kubernetes\.io\/version: "|image: "piko:)[^"]*|(?<=helm\.sh\/chart: [a-z-]+)\d.*/g

const VERSION_PATTERNS: Readonly<Record<string, RegExp>> = {
  'src/std/version.ts': /(?<=VERSION = ')[^']*/,
  'deploy/helm/piko/Chart.yaml': CHART_VERSION,
  'deploy/helm/piko-agent/Chart.yaml': CHART_VERSION,
  'deploy/kubernetes/piko.yaml': MANIFEST_VERSION,
  'deploy/kubernetes/piko-agent.yaml': MANIFEST_VERSION,
  'deploy/kubernetes/monitoring.yaml': MANIFEST_VERSION,
}

const version = readPackageVersion()
for (const [path, pattern] of Object.entries(VERSION_PATTERNS))
  editFile(path, (text) => text.replace(pattern, version))
