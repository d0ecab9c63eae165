import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { Forward } from '#forward/forward.ts'
import { forwardConfig } from '#forward/settings.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import {
  dialPort,
  settingsFile,
  startAgent,
  startNetworkAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { endAt } from '../../support/piko/tcp.ts'

const KEY = makeSigningKey('HS256')
const PROXY = { addr: 0, protocol: 'socks', all_endpoints: true }
const db = (tenant, addr = 0) => ({ addr, endpoint_id: 'db', tenant_id: tenant })
const local = (port) => ({ host: '127.0.0.1', port })
const sign = async (tenant, claims = {}) =>
  signToken(KEY, { sub: 'backend', piko: { tenant_id: tenant }, ...claims })

async function listen(onConnection, port = 0) {
  const server = createServer(onConnection).listen(port, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  return server
}

/** Starts a node whose tenants each have a token file, and a `db` that replies with their name. */
async function setUp(proxy = {}) {
  const auth = { hmac_secret_key: KEY.verifier }
  const tenants = [{ id: 'acme' }, { id: 'globex' }]
  const yaml = JSON.stringify({ proxy: { auth, ...proxy }, upstream: { auth, tenants } })
  const node = await startServer([], yaml)
  const directory = dirname(settingsFile('{}'))
  const write = (name, token) => writeFileSync(join(directory, `${name}.token`), `${token}\n`)
  for (const { id } of tenants) {
    write(id, await sign(id))
    const service = await listen((socket) =>
      socket.on('error', () => {}).on('data', () => socket.write(`${id};`)),
    )
    const flags = ['--connect.token', await sign(id)]
    await startTcpAgent(node.addresses.upstream, service.address(), { endpointId: 'db', flags })
  }
  const load = (ports, settings) =>
    loadConfig(forwardConfig, {
      argv: ['--connect.url', `http://127.0.0.1:${node.addresses.proxy.port}`],
      file: settingsFile(JSON.stringify({ token_dir: directory, ports, ...settings })),
    })
  const start = async (...initial) => {
    const log = new LogWatch()
    const forward = new Forward(load(...initial), log)
    onTestFinished(async () => forward.shutdown())
    const reload = async (...changed) => forward.reload(load(...changed))
    return { log, reload, addresses: await forward.start() }
  }
  return { node, yaml, directory, write, start }
}

async function ask(client) {
  client.send('who')
  return client.until(';')
}

/** Returns the service's reply, or the proxy's refusal. */
async function askHost(address, host) {
  const client = await dialPort(address)
  client.send(`CONNECT ${host}:5432 HTTP/1.1\r\n\r\n`)
  const [, status] = (await client.until('\r\n\r\n')).split(' ')
  return status === '200' ? ask(client) : `${status} ${await client.rest()}`
}

test('a reload closes only the connections of removed and reassigned ports', async () => {
  const { start } = await setUp()
  const { a, b } = await freePorts('a', 'b')
  const { reload } = await start([])
  await reload([db('acme', a), db('acme', b)])
  const [kept, moved] = [await dialPort(local(a)), await dialPort(local(b))]
  expect([await ask(kept), await ask(moved)]).toEqual(['acme;', 'acme;'])
  await reload([db('globex', b), db('acme', `127.0.0.1:${a}`)])
  expect(await moved.ending()).toBe('reset')
  expect(await ask(await dialPort(local(b)))).toBe('globex;')
  await reload([db('acme', a), { ...db('initech', b), token_file: 'missing' }])
  expect(await endAt(local(b))).toBe('reset')
  const wildcards = process.platform === 'linux' ? [`0.0.0.0:${b}`, `:${b}`] : []
  for (const duplicate of [b, `localhost:${b}`, ...wildcards]) {
    await reload([db('acme', a), db('globex', b), db('acme', duplicate)])
    await expect(dialPort(local(b))).rejects.toThrow('ECONNREFUSED')
  }
  expect(await ask(kept)).toBe('acme;')
  await reload([{ addr: a, endpoint_id: 'db' }], { connect: { tenant_id: 'globex' } })
  expect(await ask(await dialPort(local(a)))).toBe('globex;')
  await reload([])
  await expect(dialPort(local(a))).rejects.toThrow('ECONNREFUSED')
})

test('ports with a busy address or no token recover, while the others work', async () => {
  const { start, directory, write } = await setUp()
  const { port } = await freePorts('port')
  const squatter = await listen(undefined, port)
  const late = { ...db('globex'), token_file: join(directory, 'late.token') }
  const { log, addresses } = await start([db('acme', port), late, db('acme')])
  expect([log.count('cannot open port'), log.count('port has no token')]).toEqual([1, 1])
  expect(await endAt(addresses[0])).toBe('reset')
  expect(await ask(await dialPort(addresses[1]))).toBe('acme;')
  write('late', await sign('globex'))
  expect(await ask(await dialPort(addresses[0]))).toBe('globex;')
  squatter.close()
  await log.logged('forwarding', 3)
  expect(await ask(await dialPort(local(port)))).toBe('acme;')
})

test('the host name selects the tenant, and never gets another tenant’s token', async () => {
  const { start, write } = await setUp()
  const connect = { token: await sign('acme') }
  const { addresses, reload } = await start([PROXY], { connect })
  write('copied', await sign('acme'))
  write('capitalized', await signToken(KEY, { Piko: { Tenant_ID: 'acme' } }))
  write('Twin', await sign('Twin'))
  write('deleted', await sign('deleted'))
  for (const [host, reply] of [
    ['db.acme.piko', 'acme;'],
    ['db.globex.piko.', 'globex;'],
    ['db.initech.piko', '403 no token for tenant initech'],
    ['db.deleted.piko', '403 401: unknown tenant'],
    ['db.copied.piko', 'copied.token is for tenant acme'],
    ['db.capitalized.piko', 'capitalized.token is for tenant acme'],
    ['db.piko', 'connect.token is for tenant acme'],
    ['db.twin.piko', 'ambiguous'],
    ['db.Acme.piko', 'ambiguous'],
    ['db.eu.acme.piko', 'ambiguous'],
    ['db.acme', 'is not of the form'],
    ['piko', 'is not of the form'],
    ['127.0.0.1', 'socks5h'],
    ['[::1]', 'socks5h'],
    ['db..piko', '400 invalid target'],
    ['db.x/../acme.piko', '400 invalid target'],
  ])
    expect([host, await askHost(addresses[0], host)]).toEqual([
      host,
      expect.stringContaining(reply),
    ])
  await reload([PROXY], { token_dir: '', connect: { ...connect, tenant_id: 'acme' } })
  expect(await askHost(addresses[0], 'db.acme.piko')).toBe('acme;')
  expect(await askHost(addresses[0], 'db.globex.piko')).toMatch('token_dir is not set')
  expect(await askHost(addresses[0], 'db.piko')).toMatch('connect.tenant_id is acme')
  await reload([PROXY], { connect: { token: await sign(undefined) } })
  expect(await askHost(addresses[0], 'db.piko')).toMatch('no available upstreams')
})

test('a connection resumes with the token that a Secret volume has rotated', async () => {
  const { node, yaml, start, directory } = await setUp()
  const publish = (version, token) => {
    mkdirSync(join(directory, version))
    writeFileSync(join(directory, version, 'acme.token'), token)
    for (const [name, target] of [
      ['..data', version],
      ['acme.token', '..data/acme.token'],
    ]) {
      symlinkSync(target, join(directory, 'new'))
      renameSync(join(directory, 'new'), join(directory, name))
    }
  }
  publish('..1', await sign('acme'))
  const { addresses } = await start([db('acme')])
  const client = await dialPort(addresses[0])
  await ask(client)
  publish('..2', await sign('acme', { aud: 'new' }))
  await node.stop()
  const binds = ['proxy', 'upstream'].map(
    (name) => `--${name}.bind-addr=127.0.0.1:${node.addresses[name].port}`,
  )
  await startServer([...binds, '--proxy.auth.audience=new'], yaml)
  expect(await ask(client)).toBe('acme;')
})

test('a flood of dials with a bad token does not get the forward banned', async () => {
  const { start, write } = await setUp({ limits: { exempt: [] } })
  const { addresses, log } = await start([PROXY])
  const dial = async (tenant) => askHost(addresses[0], `db.${tenant}.piko`)
  write('globex', 'no.to.ken')
  const replies = await Promise.all(Array(150).fill('globex').map(dial))
  expect(new Set(replies)).toEqual(new Set(['403 401: invalid token\n']))
  expect(await dial('acme')).toBe('acme;')
  write('globex', await sign('globex', { exp: secondsFromNow(-60) }))
  await dial('globex')
  expect(log.fieldsOf('failed to dial endpoint').at(-1).advice).toMatch('globex.token expired')
  write('globex', await sign('globex'))
  expect(await dial('globex')).toBe('globex;')
})

test('one tenant cannot use all of max_connections', async () => {
  const { addresses } = await (await setUp()).start([PROXY], { max_connections: 2 })
  expect(await askHost(addresses[0], 'db.acme.piko')).toBe('acme;')
  expect(await askHost(addresses[0], 'db.acme.piko')).toMatch(/^429 .*max_connections/)
  expect(await askHost(addresses[0], 'db.globex.piko')).toBe('globex;')
})

test.each([
  ['replace', /^hello$/],
  ['strict', /strict refuses TCP connections.*proxy port/],
])('curl calls HTTP endpoints over SOCKS5 with proxy.forwarded: %s', async (forwarded, reply) => {
  const { node, start } = await setUp({ forwarded })
  const service = await HttpService.start((_, response) => response.end('hello'))
  onTestFinished(async () => service.close())
  const { upstream, admin } = node.addresses
  const [flags, target] = [['--connect.token', await sign('acme')], `127.0.0.1:${service.port}`]
  await startAgent(upstream, service, { endpointId: 'web', flags })
  await startNetworkAgent(upstream, [target], { endpointId: 'site', flags })
  const create = `service create orders --tenant acme --via site --target ${target}`
  expect(
    await runPiko(`${create} --server.url http://127.0.0.1:${admin.port}`.split(' ')),
  ).toMatchObject({ code: 0 })
  const { addresses, log } = await start([PROXY])
  for (const endpoint of ['web', 'orders']) {
    const proxy = `socks5h://127.0.0.1:${addresses[0].port}`
    const args = ['--noproxy', '', '-x', proxy, `http://${endpoint}.acme.piko`]
    const { stdout } = await promisify(execFile)('curl', args).catch((error) => error)
    expect(stdout || JSON.stringify(log.fieldsOf('failed to dial endpoint').at(-1))).toMatch(reply)
  }
})

test.each([
  [{ ...PROXY, addr: ':0' }, 'allow_remote'],
  [{ ...PROXY, protocol: 'tcp' }, 'requires protocol: socks'],
  [{ ...PROXY, tenant_id: 'acme' }, 'cannot be combined'],
  [{ addr: 0, protocol: 'socks' }, 'missing endpoint id'],
  [db('../acme'), 'invalid tenant id'],
])('the port %j is rejected', (port, message) => {
  const file = settingsFile(JSON.stringify({ ports: [port] }))
  expect(() => loadConfig(forwardConfig, { file })).toThrow(message)
})
