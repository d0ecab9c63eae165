import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { sha256, writeTarGz } from './release/archive.ts'
import { buildInfo } from './release/build-info.ts'
import { buildExecutables } from './release/executables.ts'
import { buildImage } from './release/image.ts'
import { IMAGE_BUILDS, TARGETS } from './release/node-builds.ts'
import { bundledPackages, cycloneDx, nodeComponent, spdx } from './release/sbom.ts'
import {
  MissingToolError,
  hasTool,
  outputOf,
  packageVersion,
  run,
  runScript,
} from './release/tools.ts'

/**
 * Builds all release artefacts into dist/release: executables, the bundle, npm packages, images,
 * charts, dashboards and alerts, schemas, SBOMs, checksums and release notes. The output is
 * reproducible for a given commit.
 */
const out = 'dist/release'
const work = 'dist/release-work'

await runScript(async () => {
  const version = process.argv[2] ?? ''
  checkVersion(version)
  rmSync(out, { recursive: true, force: true })
  rmSync(work, { recursive: true, force: true })
  mkdirSync(out, { recursive: true })
  mkdirSync(work, { recursive: true })
  run('npm', ['run', '--silent', 'build'])
  const bundle = 'build/piko.cjs'
  await buildExecutables(version, { bundle, work: join(work, 'executables'), out })
  copyFileSync(bundle, join(out, `piko_${version}.cjs`))
  packagesForNpm()
  buildImage({ version, bundle, work: join(work, 'image'), out, architectures: ['x64', 'arm64'] })
  charts(version)
  monitoring(version)
  schemas()
  contents(version)
  writeFileSync(join(out, 'notes.md'), notes(version))
  checksums()
  rmSync(work, { recursive: true, force: true })
})

function checkVersion(version: string): void {
  if (!/^\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?$/.test(version)) {
    throw new MissingToolError('the version is missing or invalid; use make release VERSION=1.2.3')
  }
  if (version !== packageVersion()) {
    const remedy = `set it with npm version --no-git-tag-version ${version}`
    throw new MissingToolError(`package.json has version ${packageVersion()}; ${remedy}`)
  }
}

/** Packs two npm packages: the full program and the standalone SDK. */
function packagesForNpm(): void {
  for (const folder of ['.', './dist/piko-client']) {
    outputOf('npm', ['pack', folder, '--silent', '--ignore-scripts', '--pack-destination', out])
  }
}

/** Packages the Helm charts, setting their version to the release version. */
function charts(version: string): void {
  for (const name of readdirSync('deploy/helm', { withFileTypes: true })) {
    if (!name.isDirectory() || !existsSync(join('deploy/helm', name.name, 'Chart.yaml'))) continue
    const folder = join(work, 'charts', name.name)
    cpSync(join('deploy/helm', name.name), folder, { recursive: true })
    rmSync(join(folder, 'tests'), { recursive: true, force: true })
    const file = join(folder, 'Chart.yaml')
    const chart = readFileSync(file, 'utf8').replace(/^version: .*/m, `version: ${version}`)
    writeFileSync(file, chart.replace(/^appVersion: .*/m, `appVersion: "${version}"`))
    linkRunbooks(join(folder, 'files/alerts.yaml'), version)
    writeTarGz(join(out, `${name.name}-chart-${version}.tgz`), join(work, 'charts'), [name.name])
  }
}

/** Packages the Grafana dashboards and alert rules, without the dashboards' TypeScript sources. */
function monitoring(version: string): void {
  const name = `piko-monitoring-${version}`
  const folder = join(work, name)
  const filter = (path: string) => !path.endsWith('.ts')
  cpSync('deploy/monitoring', folder, { recursive: true, filter })
  for (const file of readdirSync(join(folder, 'alerts'))) {
    linkRunbooks(join(folder, 'alerts', file), version)
  }
  writeTarGz(join(out, `${name}.tgz`), work, [name])
}

/** Rewrites runbook paths as links to the repository, if PIKO_SOURCE_URL is set. */
function linkRunbooks(file: string, version: string): void {
  const { PIKO_SOURCE_URL: source = '' } = process.env
  if (source === '') return
  const link = `runbook_url: ${source}/blob/v${version}/`
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll('runbook_url: ', link))
}

function schemas(): void {
  for (const file of readdirSync('docs/reference')) {
    if (file.endsWith('.schema.json')) copyFileSync(join('docs/reference', file), join(out, file))
  }
}

function contents(version: string): void {
  const inputs = JSON.parse(readFileSync('build/piko.inputs.json', 'utf8')) as string[]
  const nodes = new Set([...TARGETS, ...Object.values(IMAGE_BUILDS)].map((build) => build.version))
  const packages = bundledPackages(inputs)
  const components = [...packages, ...[...nodes].map(nodeComponent)]
  const { created } = buildInfo()
  writeFileSync(join(out, 'sbom.cdx.json'), cycloneDx({ version, created, components }))
  writeFileSync(join(out, 'sbom.spdx.json'), spdx({ version, created, components }))
}

/** Builds the release notes from the changelog section for this version, or from `Unreleased`. */
function notes(version: string): string {
  const sections = readFileSync('CHANGELOG.md', 'utf8').split(/^(?=## )/m)
  const found = [`[${version}]`, '[Unreleased]'].map((name) =>
    sections.find((section) => section.startsWith(`## ${name}`)),
  )
  const text = found.find((section) => section !== undefined) ?? ''
  return `# Piko ${version}\n${text.replace(/^## .*\n/, '')}`
}

function checksums(): void {
  const lines = readdirSync(out)
    .sort()
    .map((name) => `${sha256(readFileSync(join(out, name)))}  ${name}\n`)
  writeFileSync(join(out, 'checksums.txt'), lines.join(''))
  const { MINISIGN_KEY: key } = process.env
  if (key === undefined || key === '') return
  if (!hasTool('minisign'))
    throw new MissingToolError('minisign is not installed; apt-get install minisign')
  run('minisign', ['-S', '-s', key, '-m', join(out, 'checksums.txt')])
}
