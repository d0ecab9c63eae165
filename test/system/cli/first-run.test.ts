import { mkdtempSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { fetchProxyUrl } from '#agent/screen/watch-listeners.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { formatDevSummary } from '#server/node/dev-summary.ts'
import { Server } from '#server/server.ts'
import { serverConfig } from '#server/settings.ts'
import { TestCa } from '../../support/tls/certificates.ts'
import { responseTo } from '../../support/http/http-client.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'

const bindFlags = (adminHost = '127.0.0.1') => [
  ...['proxy', 'upstream', 'cluster.gossip'].map((port) => `--${port}.bind-addr=127.0.0.1:0`),
  `--admin.bind-addr=${adminHost}:0`,
]

test('piko server --dev gives local users full access, and stays on loopback after a reload', async () => {
  const file = join(mkdtempSync(join(tmpdir(), 'piko-dev-')), 'server.yaml')
  writeFileSync(file, '{}')
  const node = new RunningProgram([
    BUNDLE,
    'server',
    '--dev',
    '--workers=2',
    '-c',
    file,
    ...bindFlags(),
  ])
  const [, dashboard] = await node.line(/^Dashboard +(\S+)/)
  expect((await fetch(dashboard)).status).toBe(200)
  const [, urlFlag] = await node.line(/piko status (.+)/)
  expect(await runPiko(`rule set www --endpoint www --allow public ${urlFlag}`)).toMatchObject({
    code: 0,
  })
  const [, next] = await node.line(/^ {2}piko (.+)/)
  await new RunningProgram([BUNDLE, ...next.replace('3000', '1').split(' ')]).line(
    /^Forwarding +http:/,
  )

  const readRequests = async (headers) =>
    (await responseTo(get(new URL('/api/v1/requests', dashboard), { headers }))).resume().statusCode
  expect(await readRequests({})).toBe(200)
  for (const headers of [
    { host: 'evil.example' },
    { host: 'www.localhost' },
    { origin: 'http://www.localhost:8000' },
    { 'sec-fetch-site': 'same-site' },
    { 'x-forwarded-for': '127.0.0.1' },
  ])
    expect(await readRequests(headers)).toBe(403)

  writeFileSync(file, "proxy: { tcp_ports: [{ bind_addr: ':0', endpoint: db }] }")
  await node.line(/must be a loopback address with --dev/)
  await node.line(/configuration not reloaded/)
  expect(await runPiko(['server', '--dev', '-c', file])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('must be a loopback address with --dev'),
  })
})

test.each([
  [[], false, 'piko http 3000'],
  [[], true, 'piko http 3000 --url http://127.0.0.1:8001'],
  [[`--upstream.auth.hmac-secret-key=${'k'.repeat(32)}`], false, 'piko agent http my-app 3000'],
])(
  'with the flags %j (logged in: %s), the start screen ends with %s',
  (argv, hasLogin, command) => {
    const config = loadConfig(serverConfig, { argv })
    const addresses = { proxy: config.proxy.bindAddr, upstream: config.upstream.bindAddr }
    const urls = { upstream: 'http://127.0.0.1:8001', admin: 'http://127.0.0.1:8002' }
    const screen = formatDevSummary({ version: '1.2.3', addresses, urls }, config, hasLogin)
    expect(screen.split('\n').at(-2)).toBe(`  ${command}`)
  },
)

test.each([true, false])(
  'an open admin port has a working link and a warning (terminal: %s)',
  async (warnsInSummary) => {
    const log = new LogWatch()
    const warnings = []
    log.warn = (message) => void warnings.push(message)
    const server = new Server(loadConfig(serverConfig, { argv: bindFlags('') }), log, {
      warnsInSummary,
    })
    onTestFinished(async () => server.shutdown({ shouldCloseIdle: true }))
    await server.start()
    const summary = await server.formatSummary()
    expect((await fetch(/http:\S+/.exec(summary)[0])).status).toBe(200)
    expect(summary).toContain('the admin port is open')
    expect(warnings.some((text) => text.includes('port is open'))).toBe(!warnsInSummary)
  },
)

test.each([
  ['DNS:localhost', 'localhost'],
  ['IP:127.0.0.1', '127.0.0.1'],
  ['DNS:piko.internal', 'piko.internal'],
  // The unauthenticated admin port would reject this name.
  ['DNS:piko.example', 'localhost'],
])('with a certificate for %s, links use HTTPS and the dashboard is at %s', async (name, host) => {
  const { cert, key } = new TestCa().issue({ names: [name] })
  const flags = ['admin', 'proxy'].flatMap((port) => [
    `--${port}.tls.cert=${cert}`,
    `--${port}.tls.key=${key}`,
  ])
  const { server, addresses } = await startServer([...flags, '--admin.bind-addr=:0'])
  expect(await server.formatSummary()).toContain(`https://${host}:${addresses.admin.port}/ui/`)
  const target = { url: `http://127.0.0.1:${addresses.upstream.port}`, connectTimeoutMs: 10_000 }
  expect(await fetchProxyUrl(target)).toBe(`https://127.0.0.1:${addresses.proxy.port}`)
})
