import { execFile } from 'node:child_process'
import { cpSync, readFileSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { decodeUnverifiedSignature } from '#io/release/release-signature.ts'
import { VERSION } from '#std/version.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** The version is set in package.json alone. */

const NEXT_VERSION = '98.7.6-rc.5'

async function runIn(cwd, program, ...args) {
  return (await promisify(execFile)(program, args, { cwd, maxBuffer: 2 ** 24 })).stdout
}

/** Copies the tracked files that a build needs, and the charts. */
async function copyCheckout() {
  const root = makeStateDir()
  const files = await runIn('.', 'git', 'ls-files', ':!docs', ':!site', ':!test', ':!*.test.ts')
  for (const path of files.trim().split('\n')) cpSync(path, join(root, path))
  symlinkSync(resolve('node_modules'), join(root, 'node_modules'))
  return {
    read: (path) => readFileSync(join(root, path), 'utf8'),
    run: async (program, ...args) => runIn(root, program, ...args),
  }
}

test('npm version sets the version of the program, its signatures, the SDK and the charts', async () => {
  const { read, run } = await copyCheckout()
  await run('npm', 'version', NEXT_VERSION)
  await run('npm', 'run', 'build')

  expect(await run(BUNDLE, '--version')).toContain(`piko ${NEXT_VERSION}`)
  await run(BUNDLE, 'key', 'generate', 'update.pem')
  for (const build of [[], [BUNDLE]]) {
    const signature = await run(BUNDLE, 'release', 'sign', ...build, '--key-file=update.pem')
    expect(decodeUnverifiedSignature(signature.trim()).manifest.version).toBe(NEXT_VERSION)
  }
  expect(JSON.parse(read('dist/piko-client/package.json')).version).toBe(NEXT_VERSION)
  expect(read('dist/piko-client/index.cjs')).toContain(`VERSION = "${NEXT_VERSION}"`)
  const charts = await runIn('.', 'git', 'ls-files', '*/Chart.yaml', 'deploy/kubernetes')
  for (const path of charts.trim().split('\n'))
    expect(read(path)).toBe(readFileSync(path, 'utf8').replaceAll(VERSION, NEXT_VERSION))
})

test('the build fails if the version was changed without npm version', async () => {
  const { run } = await copyCheckout()
  await run('npm', 'pkg', 'set', `version=${NEXT_VERSION}`)
  await expect(run('npm', 'run', 'bundle')).rejects.toThrow('run "npm run version"')
})
