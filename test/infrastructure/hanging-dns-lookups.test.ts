import { execFile, spawn } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { eventually } from '../support/runner/eventually.ts'
import { TwoSwitchNetwork, whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/**
 * The agent of a network whose name server ignores some names. One network namespace has the node,
 * the agent, the name server, a web server and two callers, which differ in their address.
 */

skipTestsIf(whyNoNamespaces())

const WEB = '198.18.0.1'
const NAMES = Object.fromEntries(
  ['piko', 'listed', 'chosen', 'short.team'].map((name) => [`${name}.corp.test`, [[WEB]]]),
)

/** A look-up hangs for longer than the test may take. */
const RESOLV_CONF = 'search corp.test\noptions ndots:2 timeout:30 attempts:5\n'

/** The agent looks up the service of `own` as it looks up the host of Piko. */
const AGENT = `
connect: { url: 'http://piko.corp.test:8001', tunnels: 1 }
listeners:
  - endpoint_id: site
    protocol: network
    timeout: 10m
    allow: ['${WEB}:80', 'listed.corp.test:80', 'hang-a.test:80', 'hang-b.test:80']
  - { endpoint_id: own, protocol: tcp, addr: 'piko.corp.test:80' }`

async function startSite() {
  const network = new TwoSwitchNetwork(1, 0, 'in-hosts-file')
  onTestFinished(() => network.remove())
  const [host] = network.hosts
  network.useOwnNameServer(host, RESOLV_CONF)
  const [ip, ...inside] = network.runOn(host)
  const env = { PATH: process.env['PATH'] }
  const start = (...args) => new RunningProgram(args, { no_proxy: '*' }, network.runOn(host))
  const piko = (line) => start(BUNDLE, ...line.split(' '))
  const run = async (...command) =>
    new Promise((done) => execFile(ip, [...inside, ...command], { env }, (_, out) => done(out)))
  const names = start('test/support/network/site-host.js', JSON.stringify(NAMES))
  const node = piko('server --admin.bind-addr=127.0.0.1:8002')
  await Promise.all([names.line(/ready/), node.line(/"node started"/)])
  const file = join(mkdtempSync(join(tmpdir(), 'piko-names-')), 'agent.yaml')
  writeFileSync(file, AGENT)
  const agent = piko(`agent start --config.path=${file}`)
  const forward = async (what, address) => {
    const program = piko(`forward ${what} --connect.url=http://${address}:8000`)
    const [, addr] = await program.line(/"forwarding","addr":"([\d.:]+)"/)
    return { program, addr }
  }
  const [noisy, quiet, own] = await Promise.all([
    forward('socks 0 site', '127.0.0.1'),
    forward('socks 0 site', WEB),
    forward('tcp 0 own', WEB),
  ])
  const get = async (name, caller = quiet) => run('curl', '-sx', `socks5h://${caller.addr}`, name)
  await eventually(async () => expect(await get(WEB)).toBe(WEB))
  /** The noisy caller asks for all names of a pattern at once. */
  const hang = (pattern) => {
    const curl = ['curl', '-sZ', '--parallel-immediate', '--parallel-max', '300', pattern]
    const child = spawn(ip, [...inside, ...curl, '-x', `socks5h://${noisy.addr}`], { env })
    onTestFinished(() => void child.kill('SIGKILL'))
  }
  /** Each look-up that hangs has a socket to the name server. */
  const hangingCount = async () =>
    (await run('ss', '-Hun', 'dport', '=', ':53')).split('\n').length - 1
  return { agent, run, get, hang, hangingCount, noisy, own }
}

test('hanging DNS lookups do not delay other lookups, and are cancelled when their client disconnects', async () => {
  const { run, get, hang, hangingCount, noisy, own } = await startSite()
  hang('hang[1-100].corp.test')
  hang('hang-{a,b}.test')
  await eventually(async () => expect(await hangingCount()).toBe(32 + 2))

  expect(await get('listed.corp.test', noisy)).toBe(WEB)
  for (const name of ['listed.corp.test', 'chosen.corp.test', 'short.team', 'in-hosts-file']) {
    expect([name, await get(name)]).toEqual([name, WEB])
  }
  expect(await run('curl', '-s', own.addr)).toBe(WEB)
  expect(await hangingCount()).toBe(32 + 2)

  await noisy.program.stop('SIGKILL')
  await eventually(async () => expect(await hangingCount()).toBe(0))
  expect(await get('chosen.corp.test')).toBe(WEB)
}, 120_000)

test('a killed agent leaves no DNS lookup running', async () => {
  const { agent, hang, hangingCount } = await startSite()
  hang('hang[1-3].corp.test')
  await eventually(async () => expect(await hangingCount()).toBe(3))
  await agent.stop('SIGKILL')
  await eventually(async () => expect(await hangingCount()).toBe(0))
}, 120_000)
