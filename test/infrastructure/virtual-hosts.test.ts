import { once } from 'node:events'
import { connect } from 'node:http2'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'
import { send } from '../support/http/http-client.ts'
import { startCluster } from '../support/piko/cluster.ts'
import { startAgentOf } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { findMissingServers } from '../support/servers/file-servers.ts'
import { startNginx } from '../support/servers/other-proxies.ts'

/** One nginx serves a public site, a private default site, and a site that has no endpoint. */

skipTestsIf(findMissingServers())

const SITES = { wiki: 'wiki.piko.test', www: 'www.piko.test', payroll: 'payroll.internal' }
const key = makeSigningKey('HS256')

async function startSites(settings) {
  const sockets = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  sockets.on('connection', (socket, { headers }) => socket.send(headers['x-site']))
  await once(sockets, 'listening')
  onTestFinished(() => sockets.close())
  const sites = Object.entries(SITES).map(([site, host]) => [
    `server_name ${host}; location / { return 200 ${site}; }`,
    `location /socket { proxy_pass http://127.0.0.1:${sockets.address().port};`,
    `proxy_http_version 1.1; proxy_set_header X-Site ${site};`,
    'proxy_set_header Upgrade websocket; proxy_set_header Connection upgrade; }',
  ])
  const nginx = await startNginx('', ...sites)
  const proxy = {
    public_url: 'https://*.piko.test',
    auth: { hmac_secret_key: key.verifier },
    access: [{ endpoint: 'www', allow: ['public'] }],
    ...settings,
  }
  const nodes = await startCluster(2, { yaml: JSON.stringify({ proxy }) })
  await startAgentOf(nodes[0].addresses.upstream, nginx, { endpointIds: ['www', 'wiki'] })
  const authorization = `Bearer ${await signToken(key, {})}`
  const ports = nodes.map(({ addresses }) => addresses.proxy)
  for (const site of ['www', 'wiki']) {
    const headers = { authorization, 'x-piko-endpoint': '' }
    await expect.poll(async () => CLIENTS.http1(ports[1], SITES[site], headers)).toBe(site)
  }
  return ports
}

/** Each client resolves with the name of the site that responded. */
const CLIENTS = {
  async http1(proxy, host, headers) {
    return String((await send(proxy, { headers: { ...headers, host } })).body)
  },
  async absoluteTarget(proxy, host, headers) {
    const options = { path: `http://${host}/`, headers: { ...headers, host: SITES.www } }
    return String((await send(proxy, options)).body)
  },
  async http2({ port }, host, headers) {
    const session = connect(`http://127.0.0.1:${port}`)
    return text(session.request({ ...headers, ':authority': host })).finally(() => session.close())
  },
  async webSocket({ port }, host, headers) {
    const socket = new WebSocket(`ws://127.0.0.1:${port}/socket`, { headers: { ...headers, host } })
    const [site] = await once(socket, 'message')
    socket.close()
    return String(site)
  },
}

test.each([
  { settings: { confine_host: true }, sites: ['www', 'www', 'www'] },
  { settings: {}, sites: ['www', 'www', 'www'] },
  { settings: { confine_host: false }, sites: ['wiki', 'payroll', 'wiki'] },
])('with $settings, anonymous clients of www read $sites', async ({ settings, sites }) => {
  for (const proxy of await startSites(settings)) {
    expect((await send(proxy, { headers: { 'x-piko-endpoint': 'wiki' } })).status).toBe(401)
    for (const [name, read] of Object.entries(CLIENTS)) {
      expect([
        name,
        await read(proxy, SITES.wiki, { 'x-piko-endpoint': 'www' }),
        await read(proxy, SITES.payroll, { 'x-piko-endpoint': 'www' }),
        await read(proxy, 'www.elsewhere.test', { 'x-piko-endpoint': '' }),
      ]).toEqual([name, ...sites])
    }
  }
})
