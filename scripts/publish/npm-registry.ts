import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { listNpmPackages, type NpmPackage } from '../release/npm-packages.ts'
import type { ReleaseSettings } from '../release/release-settings.ts'
import { captureOutput, run, ScriptError, tryRun } from '../release/tools.ts'
import { chooseChannel } from './release-channel.ts'

/** Publishes the npm packages, with the registry and credentials in npm's own configuration. */
export function publishToNpm(release: ReleaseSettings): void {
  const { version } = release
  const packages = listNpmPackages(release)
  if (packages.length === 0) process.stdout.write('skipped npm, because PIKO_NPM_NAME is not set\n')
  for (const npmPackage of packages) checkName(npmPackage)
  for (const { name, file } of packages) {
    const versions = view(name, 'versions')
    if (!versions.includes(version)) {
      const tag = chooseChannel(version, versions)
      run('npm', ['publish', resolve(file), '--access=public', `--tag=${tag}`])
      continue
    }
    const integrity = `sha512-${createHash('sha512').update(readFileSync(file)).digest('base64')}`
    if (!view(`${name}@${version}`, 'dist.integrity').includes(integrity)) {
      throw new ScriptError(`${name}@${version} is a different build; release a new version`)
    }
    process.stdout.write(`${name}@${version} is already published\n`)
  }
}

function checkName({ name, file }: NpmPackage): void {
  const manifest = existsSync(file)
    ? captureOutput('tar', ['-xzOf', file, 'package/package.json'])
    : '{}'
  if ((JSON.parse(manifest) as { name?: string }).name === name) return
  throw new ScriptError(`the release has no ${name}; run make release with this PIKO_NPM_NAME`)
}

/** Returns the values of a package's field in the registry, or none if the package is unknown. */
function view(spec: string, field: string): string[] {
  const { ok, stdout, stderr } = tryRun('npm', ['view', spec, field, '--json'])
  const result: unknown = JSON.parse(stdout.trim() === '' ? '[]' : stdout)
  if (ok) return [result as string | string[]].flat(2)
  if ((result as { error?: { code?: string } }).error?.code === 'E404') return []
  throw new ScriptError(`cannot read ${spec} from npm: ${stderr.trim()}`)
}
