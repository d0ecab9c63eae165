import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { listBundledPackages, findPackageDirectories } from './release/sbom.ts'

/**
 * Runs `npm audit` on the packages in the bundle, and exits with its status. Arguments are passed
 * on to npm.
 *
 * The repository's lock file does not distinguish bundled packages from test tools, since both are
 * development dependencies. This script therefore writes a lock file with only the packages in the
 * SBOM.
 */
const OUT_DIR = 'build/audit'

const inputs = JSON.parse(readFileSync('build/piko.inputs.json', 'utf8')) as string[]
const directories = findPackageDirectories(inputs)
const bundledPackages = listBundledPackages(inputs)
if (bundledPackages.length === 0) throw new Error('build/piko.inputs.json lists no packages')

// Keyed by install path, so that two versions of one package are both audited.
const packages = Object.fromEntries(
  bundledPackages.map(({ name, version }, index) => [
    directories[index] as string,
    { name, version },
  ]),
)
const dependencies = Object.fromEntries(
  bundledPackages
    .filter(({ name }, index) => directories[index] === `node_modules/${name}`)
    .map(({ name, version }) => [name, version]),
)
const manifest = { name: 'piko-bundle', dependencies }
const lockfile = {
  name: manifest.name,
  lockfileVersion: 3,
  packages: { '': manifest, ...packages },
}

mkdirSync(OUT_DIR, { recursive: true })
writeFileSync(`${OUT_DIR}/package.json`, `${JSON.stringify(manifest, null, 2)}\n`)
writeFileSync(`${OUT_DIR}/package-lock.json`, `${JSON.stringify(lockfile, null, 2)}\n`)

const names = bundledPackages.map(({ name, version }) => `  ${name}@${version}\n`)
process.stderr.write(`Auditing ${bundledPackages.length} bundled packages:\n${names.join('')}`)
const args = ['audit', '--package-lock-only', `--prefix=${OUT_DIR}`, ...process.argv.slice(2)]
const { status, error } = spawnSync('npm', args, { stdio: 'inherit' })
if (error !== undefined) throw error
process.exitCode = status ?? 1
