import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import { startServer } from '../../support/piko/piko.ts'
import { BUNDLE } from '../../support/piko/running-program.ts'
import { skipTestsIf } from '../../support/runner/skip-tests-if.ts'
import { TestCa } from '../../support/tls/certificates.ts'

skipTestsIf(process.platform === 'win32' ? 'Windows has no mkfifo' : undefined)

const SECRET = 's'.repeat(32)
const WARNING = 'workers cannot share a pipe'
const SERVER = [
  'server',
  ...['proxy', 'upstream', 'admin', 'cluster.gossip'].map(
    (port) => `--${port}.bind-addr=127.0.0.1:0`,
  ),
]

function makeDirectory() {
  const directory = mkdtempSync(join(tmpdir(), 'piko-pipe-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  return directory
}

/** Returns the path of a named pipe that is written once, as `sops exec-file` does. */
function makePipe(content) {
  const path = join(makeDirectory(), 'pipe')
  execFileSync('mkfifo', [path])
  void writeFile(path, content)
  return path
}

/** Runs Piko with two workers, and returns the first log entry that has one of the messages. */
async function runUntil(args, ...messages) {
  const child = spawn(process.execPath, [BUNDLE, ...args, '--workers=2'], { detached: true })
  // A worker that waits for a pipe does not notice that its parent has exited.
  onTestFinished(() => void process.kill(-Number(child.pid), 'SIGKILL'))
  for await (const line of createInterface({ input: child.stderr }))
    if (messages.some((message) => line.includes(`"msg":"${message}"`))) return JSON.parse(line)
  return undefined
}

test('a node with workers warns about a TLS key from a pipe', async () => {
  const { cert, key } = new TestCa('Test CA', makeDirectory()).issue()
  const path = makePipe(readFileSync(key))
  const args = [...SERVER, `--proxy.tls.cert=${cert}`, `--proxy.tls.key=${path}`]
  expect(await runUntil(args, WARNING)).toMatchObject({ level: 'warn', path })
})

test('a node with workers warns about a token key from a pipe', async () => {
  const path = makePipe(SECRET)
  const args = [...SERVER, `--upstream.auth.hmac-secret-key-file=${path}`]
  expect(await runUntil(args, WARNING)).toMatchObject({ level: 'warn', path })
})

test('an agent with workers warns about a token from a pipe', async () => {
  const { upstream } = (await startServer()).addresses
  const path = makePipe('token')
  const connect = [
    `--connect.url=http://127.0.0.1:${upstream.port}`,
    `--connect.token-file=${path}`,
  ]
  const args = ['agent', 'http', 'app', String(upstream.port), ...connect]
  expect(await runUntil(args, WARNING)).toMatchObject({ level: 'warn', path })
})

test('a node does not warn about pipes whose content it passes to its workers', async () => {
  const pipes = [`--config.path=${makePipe('{}')}`, `--cluster.secret-file=${makePipe(SECRET)}`]
  const entry = await runUntil([...SERVER, ...pipes], WARNING, 'node started')
  expect(entry).toMatchObject({ msg: 'node started' })
})
