import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import { transformSync } from 'esbuild'
import { expect, onTestFinished, test } from 'vitest'
import { HttpService } from '../support/http/http-service.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'

/** The audit procedures in SECURITY.md, with the real npm and a mock registry. */

const ADVISORY = {
  id: 1,
  url: 'https://advisories.test/1',
  title: 'a made-up advisory',
  severity: 'low',
  vulnerable_versions: '*',
}

/** Runs the audit in `directory`. `submitted` has the versions that npm sent, by package. */
async function audit({ advisories = {}, status = 200, directory = '.' }) {
  let submitted = {}
  const registry = await HttpService.start(async (request, response) => {
    if (!request.url.endsWith('/advisories/bulk')) {
      response.writeHead(404).end('{}')
      return
    }
    submitted = JSON.parse(String(gunzipSync(await buffer(request))))
    response.writeHead(status).end(JSON.stringify(advisories))
  })
  onTestFinished(async () => registry.close())
  const tsx = createRequire(import.meta.url).resolve('tsx')
  const flags = [
    `--registry=http://127.0.0.1:${registry.port}`,
    `--cache=${mkdtempSync(join(tmpdir(), 'piko-npm-'))}`,
    '--noproxy=127.0.0.1',
    '--fetch-retries=0',
    '--no-update-notifier',
  ]
  const args = ['--import', tsx, resolve('scripts/audit-bundle.ts'), ...flags]
  const inDirectory = ['sh', '-c', 'cd "$0" && exec "$@"', directory]
  const { code, stdout } = await new RunningProgram(args, {}, inDirectory).ended
  return { code, stdout, submitted }
}

test('the audit submits exactly the packages whose licences ship with the bundle', async () => {
  const { code, submitted } = await audit({})
  const audited = Object.entries(submitted).flatMap(([name, versions]) =>
    versions.map((version) => `${name}@${version}`),
  )
  const licences = readFileSync('build/THIRD_PARTY_LICENSES.txt', 'utf8')
  expect(new Set(audited)).toEqual(new Set(licences.match(/(?<=^={80}\n)\S+/gm)))
  // A direct import, a transitive one, one of the dashboard, and one embedded as a string.
  expect(Object.keys(submitted)).toEqual(
    expect.arrayContaining(['pg', 'pg-protocol', 'preact', 'bcryptjs']),
  )
  expect(submitted).not.toHaveProperty('vitest')
  expect(code).toBe(0)
})

test('an advisory for a transitive package fails the audit', async () => {
  const { code, stdout } = await audit({ advisories: { 'pg-protocol': [ADVISORY] } })
  expect(stdout).toContain(ADVISORY.title)
  expect(code).toBe(1)
})

test('a registry error fails the audit', async () => {
  expect(await audit({ status: 503 })).toMatchObject({ code: 1 })
})

test('a second, nested version of a package is audited too', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'piko-audit-'))
  const installed = {
    'node_modules/a': { name: 'a', version: '2.0.0' },
    'node_modules/@x/b': { name: '@x/b', version: '1.0.0' },
    'node_modules/@x/b/node_modules/a': { name: 'a', version: '1.0.0' },
  }
  for (const [path, manifest] of Object.entries(installed)) {
    mkdirSync(join(directory, path), { recursive: true })
    writeFileSync(join(directory, path, 'package.json'), JSON.stringify(manifest))
  }
  mkdirSync(join(directory, 'build'))
  const inputs = Object.keys(installed).map((path) => `${path}/index.js`)
  writeFileSync(join(directory, 'build/piko.inputs.json'), JSON.stringify(inputs))
  const advisories = { a: [{ ...ADVISORY, vulnerable_versions: '<2.0.0' }] }
  const { code, stdout, submitted } = await audit({ advisories, directory })
  expect(submitted.a.toSorted()).toEqual(['1.0.0', '2.0.0'])
  expect(stdout).toContain('node_modules/@x/b/node_modules/a')
  expect(code).toBe(1)
})

test('the bundle parses as JavaScript once its comment markers are removed', () => {
  const script = ['-e', 's|^()=>{//|()=>{|', '-e', 's|^//||', BUNDLE]
  const uncommented = execFileSync('sed', script, { encoding: 'utf8', maxBuffer: 2 ** 26 })
  const parsed = (text: string) => transformSync(text, { legalComments: 'none' }).code
  expect(parsed(readFileSync(BUNDLE, 'utf8'))).not.toContain('node:tls')
  expect(parsed(uncommented)).toContain('node:tls')
})
