import { once } from 'node:events'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { createServer, get as httpGet } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { freeAddress, metricOf, startCluster, waitForEndpoint } from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { responseTo } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { dialPort, startAgent, startServer } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { StallingLink } from '../../support/network/stalling-link.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'

const upstreamUrl = (node) => `http://127.0.0.1:${node.addresses.upstream.port}`
const createHome = () => ({ XDG_CONFIG_HOME: mkdtempSync(join(tmpdir(), 'piko-share-')) })
const start = (line, env = createHome()) => new RunningProgram([BUNDLE, ...line.split(' ')], env)
const readStatus = async (program) => JSON.parse((await program.line(/^\{.*/))[0])
const startService = async () => {
  const service = await HttpService.start((_request, response) => response.end('hello'))
  onTestFinished(async () => service.close())
  return service
}
async function get(node, url, options = {}) {
  const headers = { host: new URL(url).host }
  const request = httpGet({ ...node.addresses.proxy, agent: false, headers, ...options })
  return (await responseTo(request)).resume().statusCode
}

test('piko http reports the service and its requests, and stops with a WebSocket open', async () => {
  const node = await startServer()
  const { port } = await freeAddress()
  const share = start(`http ${port} --url ${upstreamUrl(node)}`)
  const [, url] = await share.line(/^Forwarding {2}(\S+)/)
  expect(url).toBe(`http://local--${port}.localhost:${node.addresses.proxy.port}`)
  await share.line(/nothing is listening on localhost:\d+ yet/)
  const service = createServer((request, response) =>
    response.writeHead(request.url === '/' ? 200 : 403).end(),
  )
  const upgradeHeaders = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n'
  service.on('upgrade', (_request, socket) => {
    socket.on('error', () => {}).write(`HTTP/1.1 101 Switching Protocols\r\n${upgradeHeaders}`)
  })
  onTestFinished(() => void service.close())
  await once(service.listen(port, '127.0.0.1'), 'listening')
  await share.line(/the service is accepting connections/)
  expect(await get(node, url, { path: '/hooks' })).toBe(403)
  await share.line(/^\d\d:\d\d:\d\d {2}403 +[\d.]+ m?s {2}GET +\/hooks$/)
  await share.line(/--host-header rewrite/)
  expect(await get(node, url)).toBe(200)
  await share.line(/no longer rejecting/)
  const [, inspector] = await share.line(/^Inspector +(http:\/\/127.0.0.1:\d+)/)
  expect(await (await fetch(`${inspector}/ui/state`)).text()).toContain('/hooks')
  expect((await (await fetch(`${inspector}/ui/state`)).json()).listeners[0].access).toBe(url)
  const client = await dialPort(node.addresses.proxy)
  client.send(`GET / HTTP/1.1\r\nHost: ${new URL(url).host}\r\n${upgradeHeaders}`)
  await client.head()
  expect(await share.stop('SIGINT')).toMatchObject({ code: 0, stderr: '' })
})

test("a share's stopped service counts as its owner's failure, also on another node", async () => {
  const [nodes, { port }] = await Promise.all([startCluster(2), freeAddress()])
  const line = `http ${port} --name web --connect.tunnels 1 --url ${upstreamUrl(nodes[0])}`
  const [, url] = await start(line).line(/^Forwarding {2}(\S+)/)
  await waitForEndpoint(nodes[1], 'n1', { endpointId: 'local--web' })
  expect(await metricOf(nodes[0], 'piko_upstreams_share_upstreams')).toBe(1)
  for (const node of nodes) {
    expect(await get(node, url)).toBe(502)
    const errors = 'piko_proxy_share_errors_total{reason="service_unreachable"}'
    expect(await metricOf(node, errors)).toBe(1)
  }
  const { stdout } = await runPiko(`status ${atNode(nodes[1])}`)
  expect(stdout).toMatch(/2 service unreachable\nFailing +none/)
})

test('one of two simultaneous runs keeps the name, and a killed run frees it', async () => {
  const nodes = await startCluster(2)
  const service = await startService()
  const startAt = (node) => start(`http ${service.port} --name web --url ${upstreamUrl(node)}`)
  const runs = nodes.map(startAt)
  const loser = await Promise.race(runs.map(async (run) => run.ended.then(() => run)))
  expect((await loser.ended).stderr).toContain('local--web is already being shared')
  await eventually(async () => expect(await get(nodes[0], 'http://local--web.localhost')).toBe(200))
  expect((await runs.find((run) => run !== loser).stop('SIGKILL')).signal).toBe('SIGKILL')
  await startAt(nodes[runs.indexOf(loser)]).line(/^Forwarding/)
})

test('a run reconnects past its own dead tunnel, but yields to its replacement', async () => {
  const [nodes, service] = await Promise.all([startCluster(2), startService()])
  const link = await StallingLink.to(nodes[0].addresses.upstream)
  const line = `http ${service.port} --name web --connect.tunnels 1 --log.level info --url`
  const laptop = start(`${line} http://127.0.0.1:${link.address.port}`)
  const [, url] = await laptop.line(/^Forwarding {2}(\S+)/)
  link.stall()
  link.resetClients()
  await laptop.nextLine(/"connected"/)
  link.takeDown()
  await start(`${line} ${upstreamUrl(nodes[1])}`).line(/^Forwarding/)
  await eventually(async () => expect(await get(nodes[0], url)).toBe(200))
  link.bringUp()
  const { code, stderr } = await laptop.ended
  expect([code, stderr]).toEqual([1, expect.stringContaining('another run took over local--web')])
  expect(await get(nodes[0], url)).toBe(200)
})

test('the later run keeps the name, even if the earlier run reconnects first', async () => {
  const [node, service] = await Promise.all([startServer(), startService()])
  const startAndDisconnect = async () => {
    const link = await StallingLink.to(node.addresses.upstream)
    const run = start(`http ${service.port} --url http://127.0.0.1:${link.address.port}`)
    const [, url] = await run.line(/^Forwarding {2}(\S+)/)
    link.takeDown()
    await run.line(/is down/)
    return { link, run, url }
  }
  const earlier = await startAndDisconnect()
  const later = await startAndDisconnect()
  earlier.link.bringUp()
  await earlier.run.line(/ {2}connected to Piko/)
  later.link.bringUp()
  const exits = [earlier, later].map(async ({ run }, i) => [i, (await run.ended).code])
  expect(await Promise.race(exits)).toEqual([0, 1])
  expect(await get(node, later.url)).toBe(200)
})

test('a run that wakes with its tunnel still open yields to its replacement', async () => {
  const node = await startServer()
  // A node keeps an unresponsive tunnel only while it has streams, so the response never ends.
  const service = await HttpService.start((_request, response) => response.write('event'))
  onTestFinished(async () => service.close())
  const line = `http ${service.port} --url ${upstreamUrl(node)}`
  const laptop = start(line)
  const [, url] = await laptop.line(/^Forwarding {2}(\S+)/)
  expect(await get(node, url)).toBe(200)
  laptop.child.kill('SIGSTOP')
  await node.log.logged('upstream silent')
  await start(line).line(/^Forwarding/)
  laptop.child.kill('SIGCONT')
  expect((await laptop.ended).stderr).toContain('another run took over')
  expect(await get(node, url)).toBe(200)
})

test('hints name the fix for an untrusted certificate and for HTTP to an HTTPS port', async () => {
  const node = await startServer()
  const service = createHttpsServer(readCertificate(new TestCa().issue()))
  onTestFinished(() => void service.close())
  await once(service.listen(0, '127.0.0.1'), 'listening')
  const { port } = service.address()
  const untrusted = start(`http https://localhost:${port} --name tls --url ${upstreamUrl(node)}`)
  const plain = start(`http ${port} --url ${upstreamUrl(node)}`)
  expect(await get(node, (await plain.line(/^Forwarding {2}(\S+)/))[1])).toBe(502)
  await plain.line(new RegExp(`expects HTTPS.* https://localhost:${port}$`))
  await untrusted.line(/--tls.insecure-skip-verify/)
})

test('piko http explains whitespace in a password file, and a failing CSRF check', async () => {
  const node = await startServer()
  const service = await HttpService.start((request, response) =>
    response.writeHead(request.url === '/' ? 403 : 200).end(),
  )
  onTestFinished(async () => service.close())
  const file = join(createHome().XDG_CONFIG_HOME, 'password')
  writeFileSync(file, 's3cret \n')
  const flags = `--host-header rewrite --password-file ${file} --url ${upstreamUrl(node)}`
  const share = start(`http ${service.port} ${flags}`)
  const [, url] = await share.line(/^Forwarding {2}(\S+)/)
  const headers = { host: new URL(url).host, origin: url }
  const post = { method: 'POST', auth: 'x:s3cret ', headers }
  expect(await get(node, url, post)).toBe(403)
  await share.line(/CSRF_TRUSTED_ORIGINS/)
  expect(await get(node, url, { ...post, path: '/fixed' })).toBe(200)
  await share.line(/no longer rejecting the origin/)
  const { stderr } = await share.stop('SIGINT')
  expect(stderr.match(/begins or ends with whitespace/g)).toHaveLength(1)
  expect(stderr).not.toContain('s3cret')
})

test('piko http names the remedies for a dev server that rejects its host and origin', async () => {
  const node = await startServer()
  const allows = { host: false, origin: false }
  // Rejects hosts as webpack-dev-server does, and WebSockets as Next.js does.
  const service = createServer((_request, response) => {
    response.statusCode = allows.host ? 200 : 403
    response.setHeader('X-Powered-By', 'Express').end(allows.host ? '' : 'Invalid Host header')
  })
  const upgradeHeaders = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n'
  service.on('upgrade', (request, socket) => {
    socket.on('error', () => {})
    if (request.headers.origin !== undefined && !allows.origin) socket.end('Unauthorized')
    else socket.write(`HTTP/1.1 101 Switching Protocols\r\n${upgradeHeaders}`)
  })
  onTestFinished(() => void service.close())
  await once(service.listen(0, '127.0.0.1'), 'listening')
  const share = start(`http ${service.address().port} --url ${upstreamUrl(node)}`)
  const [, url] = await share.line(/^Forwarding {2}(\S+)/)
  const { host, hostname } = new URL(url)
  const connect = async () => {
    const client = await dialPort(node.addresses.proxy)
    client.send(`GET /hmr HTTP/1.1\r\nHost: ${host}\r\nOrigin: ${url}\r\n${upgradeHeaders}`)
    await client.head()
  }
  expect(await get(node, url)).toBe(403)
  expect((await share.line(/--allowed-hosts (\S+)/))[1]).toBe(hostname)
  allows.host = true
  expect(await get(node, url)).toBe(200)
  await connect()
  expect((await share.line(/allowedDevOrigins: \['(.*)'\]/))[1]).toBe(hostname)
  await connect()
  allows.origin = true
  await connect()
  await share.line(/the service is accepting WebSockets/)
  const { stdout } = await share.stop('SIGINT')
  expect(stdout.match(/rejects WebSockets/g)).toHaveLength(1)
})

test('shares use the login, enforce their access, and discard a revoked login', async () => {
  const env = createHome()
  const [key, publicKey, token] = ['key', 'key.pub', 'token'].map((name) =>
    join(env.XDG_CONFIG_HOME, name),
  )
  writeFileSync(publicKey, (await runPiko(`key generate ${key}`)).stdout)
  writeFileSync(token, (await runPiko(`token create --key-file ${key} --user ann`)).stdout)
  const node = await startServer([
    '--sharing.enabled=true',
    ...['proxy', 'upstream'].map((port) => `--${port}.auth.ecdsa-public-key-file=${publicKey}`),
  ])
  expect(await runPiko(`login ${upstreamUrl(node)} --token-file ${token}`, { env })).toMatchObject({
    code: 0,
  })
  const { port } = await startService()
  const shares = [
    `http --password ${port}`,
    `http ${port} --name own --password s3cret`,
    `http ${port} --private --no-inspector`,
    `tcp ${port} --name db`,
  ].map((line) => start(`${line} -o json`, env))
  const [generated, given, restricted, tcp] = await Promise.all(shares.map(readStatus))
  expect(generated).toMatchObject({ endpoint_id: `public-ann--${port}--pw`, access: 'password' })
  expect(generated.inspector_url).not.toBe(given.inspector_url)
  expect([given.password, restricted.inspector_url]).toEqual([undefined, undefined])
  for (const { url } of [generated, given, restricted]) expect(await get(node, url)).toBe(401)
  expect(await get(node, generated.url, { auth: `x:${generated.password}` })).toBe(200)
  expect(await get(node, given.url, { auth: 'x:s3cret' })).toBe(200)
  await shares[0].line(/"status":401,"reason":"/)
  expect(restricted.command).toBe(
    `curl ${restricted.url} -H "Authorization: Bearer $(piko token print)"`,
  )
  const authorization = `Bearer ${(await runPiko('token print', { env })).stdout.trim()}`
  const headers = { host: new URL(restricted.url).host, authorization }
  expect(await get(node, restricted.url, { headers })).toBe(200)
  expect((await start('forward private-bob--22', env).ended).stderr).toContain('not permitted')
  expect(tcp.command).toBe(`piko forward private-ann--db ${port}`)
  const local = await freeAddress()
  const forward = start(tcp.command.replace('piko ', '').replace(/\d+$/, local.port), env)
  const response = await eventually(async () => fetch(`http://127.0.0.1:${local.port}`))
  expect(await response.text()).toBe('hello')
  await shares[3].line(/"type":"connection"/)

  await runPiko(`rule set open --endpoint private-ann--open --allow public ${atNode(node)}`)
  expect((await start(`tcp ${port} --name open`, env).ended).stderr).toContain(
    'cannot share private-ann--open privately',
  )

  expect(await runPiko(`token revoke --sub ann ${atNode(node)}`)).toMatchObject({ code: 0 })
  const ends = await Promise.all(shares.map(async ({ ended }) => ended))
  expect(ends.map(({ code }) => code)).toEqual([1, 1, 1, 1])
  expect(ends.map(({ stderr }) => stderr).join('')).toContain('the login was discarded')
  expect(ends.map(({ stdout }) => stdout).join('')).not.toContain('the peer ended')
  await fetch(`http://127.0.0.1:${local.port}`).catch(() => {})
  expect((await forward.ended).code).toBe(1)
  expect(await runPiko('token print', { env })).toMatchObject({ code: 1, stdout: '' })
  expect((await runPiko('context list', { env })).stdout).not.toContain(upstreamUrl(node))
  const { stderr } = await start(`http ${port} --url ${upstreamUrl(node)}`).ended
  expect(stderr).toMatch(/not logged in[^]*piko login [^]*piko server --dev/)
})

test('a node without authentication gets no private share', async () => {
  const [node, { port }] = await Promise.all([startServer(), startService()])
  for (const line of [`http ${port} --private`, `tcp ${port}`]) {
    const end = await start(`${line} --url ${upstreamUrl(node)}`).ended
    expect(end).toMatchObject({ code: 1, stderr: expect.stringContaining('no authentication') })
    expect(end.stderr).toContain(line.startsWith('tcp') ? 'piko agent tcp' : '--password')
  }
})

test('the screen of piko agent says who has access, and that the connection is down', async () => {
  const node = await startServer([`--proxy.auth.hmac-secret-key=${'k'.repeat(32)}`])
  const { agent } = await startAgent(node.addresses.upstream, await startService())
  let text = ''
  void agent.showScreen({ print: (more) => (text += more) })
  await eventually(() => expect(text).toContain('Access      callers with a token'))
  await node.stop()
  await eventually(() => expect(text).toContain('the connection to Piko is down'))
  await eventually(() => expect(text).toContain('piko server --dev'))
})

test('piko http waits for a local node that is still starting', async () => {
  const { port } = await freeAddress()
  const share = start(`http 1 --no-inspector --url http://localhost:${port}`)
  await share.line(/^Waiting for a node/)
  const node = await startServer([`--upstream.bind-addr=127.0.0.1:${port}`])
  const [, url] = await share.line(/^Forwarding {2}(\S+)/)
  expect(url).toBe(`http://local--1.localhost:${node.addresses.proxy.port}`)
})

test('an unreachable --url is not blamed on a missing login', async () => {
  const { port } = await freeAddress()
  const { stderr } = await start(`http 1 --url http://127.0.0.1:${port} --connect.timeout 300ms`)
    .ended
  expect(stderr).toContain(`127.0.0.1:${port}`)
  expect(stderr).not.toContain('logged in')
  expect(stderr).toContain('use --name')
})

test.each([
  ['http 1 --basic-auth a:b', '--password'],
  ['http 1 --subdomain a', '--name'],
  ['http 1 --domain=a', '--name'],
  ['http 1 --url shop.ngrok.app', 'use --name'],
  ['http 1 --url=public-ann--shop.example.com', '--name shop'],
  ['http 0', 'not a valid address'],
  ['tcp http://localhost:1', 'not a valid address'],
  ['http 1 --name 1--pw', 'invalid name'],
  ['http 1 --password=', 'empty'],
  ['http 1 --password --private', 'not both'],
])('piko %s is a usage error', async (line, message) => {
  expect(await runPiko(line)).toMatchObject({ code: 2, stderr: expect.stringContaining(message) })
})
