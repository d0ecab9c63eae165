import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'

export function whyNoHelm(): string | undefined {
  try {
    execFileSync('helm', ['version'], { stdio: 'ignore' })
    return undefined
  } catch {
    return 'helm is not installed (make test-deploy)'
  }
}

export function helm(...args: readonly string[]): string {
  return execFileSync('helm', args, { encoding: 'utf8', stdio: 'pipe' })
}

export function template(name: string, ...flags: readonly string[]): string {
  return helm('template', 'release', `deploy/helm/${name}`, '--kube-version', '1.31.0', ...flags)
}

export function scratchFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-chart-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

/** Copies a chart to a scratch directory, and returns its path. */
export function copyChart(name: string, parent = scratchFolder()): string {
  cpSync(`deploy/helm/${name}`, join(parent, name), { recursive: true })
  return join(parent, name)
}

export function parseObjects(manifests: string) {
  return parseAllDocuments(manifests).flatMap((document) => document.toJS() ?? [])
}

/** The objects that a chart renders with values in YAML, and the parts that tests look at. */
export function render(name: string, values: string, ...flags: readonly string[]) {
  const file = join(scratchFolder(), 'values.yaml')
  writeFileSync(file, values)
  const objects = parseObjects(template(name, '--values', file, ...flags))
  const ofKind = (...kinds) => objects.filter(({ kind }) => kinds.includes(kind))
  const { metadata, spec: pod } = ofKind('StatefulSet', 'Deployment')[0].spec.template
  /** Reads the first file of a pod's volume. A ConfigMap comes from this release. */
  const readVolume = ({ configMap }): string | undefined => {
    if (configMap === undefined) return metadata.annotations['piko/config']
    const found = ofKind('ConfigMap').find((object) => object.metadata.name === configMap.name)
    return found && Object.values(found.data)[0]
  }
  const settings = readVolume(pod.volumes[0])
  return { ofKind, metadata, pod, container: pod.containers[0], settings, readVolume }
}

/** `helm template` leaves out the notes, so a copy of the chart renders them as an object. */
export function notes(values: string, ...flags: string[]): string {
  const chart = copyChart('piko')
  const object = 'notes: {{ include "piko/templates/NOTES.txt" . | quote }}'
  writeFileSync(join(chart, 'templates/notes.yaml'), object)
  const only = ['--show-only', 'templates/notes.yaml', '--kube-version', '1.31.0']
  return parse(helm('template', 'release', chart, '--set', values, ...only, ...flags)).notes
}
