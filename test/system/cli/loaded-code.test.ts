import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ENDPOINT, startServer, startTcpAgent } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'

/**
 * A command loads what it needs. The time of a start follows the code that it compiles, so these
 * tests bound that code. `yaml` has 160 KB, the agent 400 KB more, and a node more than 1 MB.
 */

/** At the exit, prints the size of the chunks that were compiled, and the modules of Node. */
const REPORTER = `
const vm = require('node:vm')
const { compileFunction } = vm
let bytes = 0
vm.compileFunction = (code, ...rest) => ((bytes += code.length), compileFunction(code, ...rest))
process.on('exit', () => {
  const modules = process.moduleLoadList.map((entry) => entry.replace('NativeModule ', ''))
  require('node:fs').writeSync(2, JSON.stringify({ kilobytes: bytes / 1000, modules }))
})`

const OF_PROGRAMS = ['child_process', 'dgram', 'http2', 'https', 'v8', 'worker_threads', 'zlib']

async function expectLoads(args, { kilobytesMax, without }) {
  const reporter = join(tmpdir(), `piko-loaded-code-${process.pid}.cjs`)
  writeFileSync(reporter, REPORTER)
  const { code, stdout, stderr } = await new RunningProgram(['-r', reporter, BUNDLE, ...args]).ended
  expect(code).toBe(0)
  const { kilobytes, modules } = JSON.parse(stderr)
  expect(kilobytes).toBeGreaterThan(0)
  expect(kilobytes).toBeLessThan(kilobytesMax)
  expect(modules).toContain('stream')
  expect(modules.filter((name) => without.includes(name))).toEqual([])
  return stdout
}

test('piko --version loads no config or networking code', async () => {
  const without = [...OF_PROGRAMS, 'crypto', 'http', 'tls']
  expect(await expectLoads(['--version'], { kilobytesMax: 30, without })).toMatch(/^piko \d/)
})

test('piko forward stdio loads no server, agent or YAML code', async () => {
  const [node, service] = await Promise.all([startServer(), RawService.start()])
  onTestFinished(async () => service.close())
  await startTcpAgent(node.addresses.upstream, service)
  void service.connection().then(({ socket }) => socket.end('hi\n'))
  const url = `http://127.0.0.1:${node.addresses.proxy.port}`
  const args = ['forward', 'stdio', ENDPOINT, '--connect.url', url]
  expect(await expectLoads(args, { kilobytesMax: 285, without: OF_PROGRAMS })).toBe('hi\n')
})

test('piko status loads no server or agent code', async () => {
  const { addresses } = await startServer()
  const args = ['status', 'endpoints', '--server.url', `http://127.0.0.1:${addresses.admin.port}`]
  const printed = await expectLoads(args, { kilobytesMax: 500, without: OF_PROGRAMS })
  expect(printed).toBe('endpoints: []\n')
})

test('piko --help loads no command', async () => {
  const printed = await expectLoads(['--help'], { kilobytesMax: 150, without: OF_PROGRAMS })
  expect(printed).toContain('First steps')
})
