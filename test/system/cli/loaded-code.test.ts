import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ENDPOINT, settingsFile, startServer, startTcpAgent } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'

/** A command loads only what it needs, because startup time follows the code that it compiles. */

/** At the exit, prints the loaded modules of Node, and the lazily loaded libraries. */
const REPORTER = `
const vm = require('node:vm')
const { compileFunction } = vm
const modules = []
vm.compileFunction = (code, ...rest) => {
  if (code.includes('Map keys must be unique')) modules.push('yaml')
  if (code.includes('duckdns')) modules.push('tldts')
  return compileFunction(code, ...rest)
}
process.on('exit', () => {
  modules.push(...process.moduleLoadList.map((entry) => entry.replace('NativeModule ', '')))
  require('node:fs').writeSync(2, JSON.stringify(modules))
})`

const OF_PROGRAMS = ['child_process', 'dgram', 'http2', 'https', 'v8', 'worker_threads', 'zlib']

async function expectLoads(args, { needs = 'stream', without }) {
  const reporter = join(tmpdir(), `piko-loaded-code-${process.pid}.cjs`)
  writeFileSync(reporter, REPORTER)
  const { code, stdout, stderr } = await new RunningProgram(['-r', reporter, BUNDLE, ...args]).ended
  expect(code).toBe(0)
  const modules = JSON.parse(stderr.trimEnd().split('\n').at(-1))
  expect(modules).toContain(needs)
  expect(modules.filter((name) => without.includes(name))).toEqual([])
  return stdout
}

test('piko --version loads no config or networking code', async () => {
  const without = [...OF_PROGRAMS, 'crypto', 'http', 'tls', 'yaml']
  expect(await expectLoads(['--version'], { without })).toMatch(/^piko \d/)
})

test('piko forward stdio loads no server, agent or YAML code', async () => {
  const [node, service] = await Promise.all([startServer(), RawService.start()])
  onTestFinished(async () => service.close())
  await startTcpAgent(node.addresses.upstream, service)
  void service.connection().then(({ socket }) => socket.end('hi\n'))
  const url = `http://127.0.0.1:${node.addresses.proxy.port}`
  const args = ['forward', 'stdio', ENDPOINT, '--connect.url', url]
  expect(await expectLoads(args, { without: [...OF_PROGRAMS, 'yaml'] })).toBe('hi\n')
})

test('piko endpoint list loads no server or agent code', async () => {
  const { addresses } = await startServer()
  const args = ['endpoint', 'list', '--server.url', `http://127.0.0.1:${addresses.admin.port}`]
  const printed = await expectLoads([...args, '--output=yaml'], {
    needs: 'yaml',
    without: OF_PROGRAMS,
  })
  expect(printed).toBe('[]\n')
})

test('piko --help loads no server, agent or YAML code', async () => {
  const printed = await expectLoads(['--help'], { without: [...OF_PROGRAMS, 'yaml'] })
  expect(printed).toContain('First steps')
})

test('the Public Suffix List loads only when a domain is looked up', async () => {
  const check = (settings) => ['config', 'check', 'server', settingsFile(JSON.stringify(settings))]
  const proxy = { public_url: 'https://*.ann.duckdns.org', bind_addr: '127.0.0.1:0' }
  await expectLoads(check({ proxy }), { without: ['tldts'] })
  const sharing = { domain: 'bob.duckdns.org' }
  const printed = await expectLoads(check({ proxy, sharing }), { needs: 'tldts', without: [] })
  expect(printed).toContain(sharing.domain)
})
