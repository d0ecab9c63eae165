import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'

/**
 * Writes the URL of each package into a copied lockfile. The lockfiles of the checkout name no
 * registry, so npm would first read the list of all versions of every package, which is slow.
 */
export function addTarballUrls(lockfile: string): void {
  const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' })
  const base = registry.trim().replace(/\/$/, '')
  const lock = JSON.parse(readFileSync(lockfile, 'utf8'))
  for (const [path, entry] of Object.entries(lock.packages)) {
    if (path === '') continue
    const name = entry.name ?? path.split('node_modules/').at(-1)
    entry.resolved = `${base}/${name}/-/${basename(name)}-${entry.version}.tgz`
  }
  writeFileSync(lockfile, JSON.stringify(lock))
}
