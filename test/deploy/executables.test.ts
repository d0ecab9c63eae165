import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import { get } from './requests.ts'
import { expectLibcCalls } from '../support/piko/expect-libc-calls.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

const { PIKO_ARTEFACTS: artefacts } = process.env
const skipReason = artefacts === undefined ? 'there is no release (make test-deploy)' : undefined
skipTestsIf(skipReason)

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }

/** Runs a program until the test ends; resolves once a line of its stderr matches `pattern`. */
async function start(command: readonly string[], pattern: RegExp) {
  const [program, ...args] = command as [string, ...string[]]
  const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  let stderr = ''
  child.stderr.on('data', (chunk) => (stderr += String(chunk)))
  for await (const line of createInterface({ input: child.stderr })) {
    const match = pattern.exec(line)
    if (match !== null) return { match, readStderr: () => stderr }
  }
  throw new Error(`${program} ended without a line like ${pattern}`)
}

test.each([
  ['linux_x64', 1, []],
  ['linux_x64', 2, []],
  ['linux_arm64', 1, ['qemu-aarch64', '-L', '/usr/aarch64-linux-gnu']],
] as const)(
  'the %s executable proxies a request (workers: %i)',
  { timeout: 120_000 },
  async (platform, workers, under) => {
    const folder = mkdtempSync(join(tmpdir(), 'piko-executable-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const archive = join(artefacts as string, `piko_${version}_${platform}.tar.gz`)
    execFileSync('tar', ['-xzf', archive, '-C', folder])
    const licences = readFileSync(join(folder, 'THIRD_PARTY_LICENSES.txt'), 'utf8')
    for (const part of ['Node.js is licensed', 'jose@6']) expect(licences).toContain(part)
    const piko = [...under, join(folder, 'piko')]
    const shown = execFileSync(piko[0] as string, [...piko.slice(1), '--version'])
    expect(String(shown)).toContain(`piko ${version}`)
    const service = createServer((_request, response) => void response.end('hello'))
    await once(service.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void service.close())
    const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
    const bound = ports.map((port) => `--${port}.bind-addr=127.0.0.1:0`)
    const line = /"msg":"node started".*"proxy-port":(\d+),"upstream-port":(\d+)/
    const node = await start([...piko, 'server', `--workers=${workers}`, ...bound], line)
    const [, proxy, upstream] = node.match
    const { port } = service.address() as { port: number }
    const url = ['--connect.url', `http://127.0.0.1:${upstream}`]
    const agent = [...piko, 'agent', 'http', 'my-endpoint', String(port), ...url]
    const { readStderr } = await start(agent, /"msg":"connected"/)
    expect(await get(Number(proxy))).toBe('200')
    // QEMU's user mode truncates TCP_INFO, so an emulated agent cannot tell that a service is near.
    if (under.length === 0) await expectLibcCalls(port, readStderr())
  },
)
