import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { RunningProgram } from '../support/piko/running-program.ts'

/** The bundle: the program in one file, which images and executables carry. */

const BUNDLE = 'build/piko.cjs'

function makeFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-bundle-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

/** A copy where nothing else of the package is found. */
function bundleAlone(): string {
  const bundle = join(makeFolder(), 'piko.cjs')
  copyFileSync(BUNDLE, bundle)
  return bundle
}

test('the bundle build is reproducible', () => {
  const [first, second] = [makeFolder(), makeFolder()].map((folder) => {
    execFileSync('npm', ['run', '--silent', 'bundle', folder])
    return hash('sha256', readFileSync(join(folder, 'piko.cjs')))
  })
  expect(first).toEqual(second)
})

test.each(['build/piko', 'build/pico'])('%s runs and prints its version', async (path) => {
  expect(existsSync(path)).toBe(true)
  const { code, stdout } = await new RunningProgram([path, '--version']).ended
  expect(code).toBe(0)
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
  expect(stdout).toMatch(new RegExp(`^piko ${version}( \\([0-9a-f]{12}(-changed)?\\))?\n$`))
})

test('the bundle starts without reading any other file', async () => {
  const bundle = bundleAlone()
  // The flag lost its prefix in Node 22.13.
  const isStable = process.allowedNodeEnvironmentFlags.has('--permission')
  const only = [
    isStable ? '--permission' : '--experimental-permission',
    `--allow-fs-read=${bundle}`,
  ]
  const { code, stdout, stderr } = await new RunningProgram([...only, bundle, '--version']).ended
  expect([code, stderr.match(/ERR_ACCESS_DENIED/)]).toEqual([0, null])
  expect(stdout).toMatch(/^piko \d/)
})

test('the bundle file alone is enough to run a node', async () => {
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip'].flatMap((port) => [
    `--${port}.bind-addr`,
    '127.0.0.1:0',
  ])
  const node = new RunningProgram([bundleAlone(), 'server', ...ports])
  const [, port] = await node.line(/"admin-port":(\d+)/)
  expect((await fetch(`http://127.0.0.1:${port}/ready`)).status).toBe(200)
  expect((await node.stop('SIGTERM')).code).toBe(0)
})
