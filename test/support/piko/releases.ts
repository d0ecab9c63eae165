import { generateKeyPairSync, hash } from 'node:crypto'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { signRelease } from '#io/release/release-signature.ts'
import { signRollback } from '#io/release/rollback-statement.ts'
import { VERSION } from '#std/version.ts'
import { BUNDLE } from './running-program.ts'

export const makeReleaseKey = () => generateKeyPairSync('ed25519').privateKey

/** Returns the source of a bundle, by default this build's, under another version. */
export function relabelBundle(version: string, path = BUNDLE): string {
  const source = readFileSync(path, 'utf8')
  const [, current] = /JSON\.parse\('\{"version":"([^"]+)"/.exec(source)
  return source
    .replace(new RegExp(`\\bVERSION="${current}"`), `VERSION="${version}"`)
    .replace(`JSON.parse('{"version":"${current}"`, `JSON.parse('{"version":"${version}"`)
}

/** Signs a rollback statement, by default for a release that no node runs. */
export async function makeRollback(claims = {}, key = makeReleaseKey()) {
  const statement = {
    version: '99.0.0',
    from: [hash('sha256', 'a bad build')],
    to: [{ version: '98.0.0', sha256: hash('sha256', 'a good build') }],
    exp: Math.ceil(Date.now() / 1_000) + 3_600,
  }
  return signRollback({ ...statement, ...claims }, { key, algorithm: 'EdDSA' })
}

/** Creates a `downloads.dir` with one file, the flags that serve it, and a way to sign it. */
export function makeRelease(content = 'a build') {
  const dir = mkdtempSync(join(tmpdir(), 'release-'))
  const name = `piko_${VERSION}_linux_x64.tar.gz`
  const file = {
    name,
    platform: 'linux-x64',
    size: content.length,
    sha256: hash('sha256', content),
  }
  writeFileSync(join(dir, name), content)
  writeFileSync(join(dir, 'checksums.txt'), `${file.sha256}  ${name}\n`)
  const defaultKey = makeReleaseKey()
  return {
    dir,
    file,
    flags: [
      '--downloads.enabled',
      `--downloads.dir=${dir}`,
      '--upstream.public-url=https://127.0.0.1',
    ],
    sign: async (claims = {}, key = defaultKey) => {
      const exp = Math.ceil(Date.now() / 1_000) + 3_600
      return signRelease(
        { version: VERSION, files: [file], exp, ...claims },
        { key, algorithm: 'EdDSA' },
      )
    },
  }
}
