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
import { getBuildInfo } from './release/build-info.ts'
import { buildExecutables } from './release/executables.ts'
import { buildImage } from './release/image.ts'
import { IMAGE_BUILDS, TARGETS } from './release/node-builds.ts'
import {
  listBundledPackages,
  renderCycloneDx,
  createNodeComponent,
  renderSpdx,
} from './release/sbom.ts'
import {
  MissingToolError,
  hasTool,
  captureOutput,
  readPackageVersion,
  run,
  runScript,
} from './release/tools.ts'

/**
 * Builds all release artefacts into dist/release: executables, the bundle, npm packages, images,
 * charts, dashboards and alerts, schemas, SBOMs, checksums and release notes. The output is
 * reproducible for a given commit.
 */
const outDir = 'dist/release'
const workDir = 'dist/release-work'

await runScript(async () => {
  const version = process.argv[2] ?? ''
  checkVersion(version)
  rmSync(outDir, { recursive: true, force: true })
  rmSync(workDir, { recursive: true, force: true })
  mkdirSync(outDir, { recursive: true })
  mkdirSync(workDir, { recursive: true })
  run('npm', ['run', '--silent', 'build'])
  const bundlePath = 'build/piko.cjs'
  await buildExecutables(version, { bundlePath, workDir: join(workDir, 'executables'), outDir })
  copyFileSync(bundlePath, join(outDir, `piko_${version}.cjs`))
  packNpmPackages()
  buildImage({
    version,
    bundlePath,
    workDir: join(workDir, 'image'),
    outDir,
    architectures: ['x64', 'arm64'],
  })
  packageCharts(version)
  packageMonitoring(version)
  copySchemas()
  writeSboms(version)
  writeFileSync(join(outDir, 'notes.md'), buildReleaseNotes(version))
  writeChecksums()
  rmSync(workDir, { recursive: true, force: true })
})

function checkVersion(version: string): void {
  if (!/^\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?$/.test(version)) {
    throw new MissingToolError('the version is missing or invalid; use make release VERSION=1.2.3')
  }
  if (version !== readPackageVersion()) {
    const hint = `to release ${version}, run npm version --no-git-tag-version ${version}`
    throw new MissingToolError(`package.json has version ${readPackageVersion()}; ${hint}`)
  }
}

/** Packs two npm packages: the full program and the standalone SDK. */
function packNpmPackages(): void {
  for (const directory of ['.', './dist/piko-client']) {
    captureOutput('npm', [
      'pack',
      directory,
      '--silent',
      '--ignore-scripts',
      '--pack-destination',
      outDir,
    ])
  }
}

/** Packages the Helm charts, setting their version to the release version. */
function packageCharts(version: string): void {
  for (const entry of readdirSync('deploy/helm', { withFileTypes: true })) {
    if (!entry.isDirectory() || !existsSync(join('deploy/helm', entry.name, 'Chart.yaml'))) continue
    const directory = join(workDir, 'charts', entry.name)
    cpSync(join('deploy/helm', entry.name), directory, { recursive: true })
    rmSync(join(directory, 'tests'), { recursive: true, force: true })
    const file = join(directory, 'Chart.yaml')
    const chart = readFileSync(file, 'utf8').replace(/^version: .*/m, `version: ${version}`)
    writeFileSync(file, chart.replace(/^appVersion: .*/m, `appVersion: "${version}"`))
    linkRunbooks(join(directory, 'files/alerts.yaml'), version)
    writeTarGz(join(outDir, `${entry.name}-chart-${version}.tgz`), join(workDir, 'charts'), [
      entry.name,
    ])
  }
}

/** Packages the Grafana dashboards and alert rules, without the dashboards' TypeScript sources. */
function packageMonitoring(version: string): void {
  const name = `piko-monitoring-${version}`
  const directory = join(workDir, name)
  const filter = (path: string) => !path.endsWith('.ts')
  cpSync('deploy/monitoring', directory, { recursive: true, filter })
  for (const file of readdirSync(join(directory, 'alerts'))) {
    linkRunbooks(join(directory, 'alerts', file), version)
  }
  writeTarGz(join(outDir, `${name}.tgz`), workDir, [name])
}

/** Rewrites runbook paths as links to the repository, if PIKO_SOURCE_URL is set. */
function linkRunbooks(file: string, version: string): void {
  const { PIKO_SOURCE_URL: sourceUrl = '' } = process.env
  if (sourceUrl === '') return
  const link = `runbook_url: ${sourceUrl}/blob/v${version}/`
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll('runbook_url: ', link))
}

function copySchemas(): void {
  for (const file of readdirSync('docs/reference')) {
    if (file.endsWith('.schema.json'))
      copyFileSync(join('docs/reference', file), join(outDir, file))
  }
}

function writeSboms(version: string): void {
  const inputs = JSON.parse(readFileSync('build/piko.inputs.json', 'utf8')) as string[]
  const nodeVersions = new Set(
    [...TARGETS, ...Object.values(IMAGE_BUILDS)].map((build) => build.version),
  )
  const packages = listBundledPackages(inputs)
  const components = [...packages, ...[...nodeVersions].map(createNodeComponent)]
  const { created } = getBuildInfo()
  writeFileSync(join(outDir, 'sbom.cdx.json'), renderCycloneDx({ version, created, components }))
  writeFileSync(join(outDir, 'sbom.spdx.json'), renderSpdx({ version, created, components }))
}

/** Builds the release notes from the changelog section for this version, or from `Unreleased`. */
function buildReleaseNotes(version: string): string {
  const sections = readFileSync('CHANGELOG.md', 'utf8').split(/^(?=## )/m)
  const candidates = [`[${version}]`, '[Unreleased]'].map((name) =>
    sections.find((section) => section.startsWith(`## ${name}`)),
  )
  const text = candidates.find((section) => section !== undefined) ?? ''
  return `# Piko ${version}\n${text.replace(/^## .*\n/, '')}`
}

function writeChecksums(): void {
  const lines = readdirSync(outDir)
    .sort()
    .map((name) => `${sha256(readFileSync(join(outDir, name)))}  ${name}\n`)
  writeFileSync(join(outDir, 'checksums.txt'), lines.join(''))
  const { MINISIGN_KEY: key } = process.env
  if (key === undefined || key === '') return
  if (!hasTool('minisign'))
    throw new MissingToolError('minisign is not installed; run apt-get install minisign')
  run('minisign', ['-S', '-s', key, '-m', join(outDir, 'checksums.txt')])
}
