import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { connect as connectTls } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { fetchEndpointStatus } from '#sdk/connect/node-queries.ts'
import { formatHostPort } from '#std/host-port.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { adminPage, waitForEndpoint } from '../../support/piko/cluster.ts'
import { startEnrollingNode, UPSTREAM_SECRET } from '../../support/piko/enrollment.ts'
import { startAgent, startTcpAgent } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { serve } from '#sdk/index.ts'
import { ClientCommands } from '#cli/api/client-commands.ts'

const SHARE = 'public-ann--web'
const HOST = `${SHARE}.shares.test`
const SETTINGS = JSON.stringify({
  sharing: { enabled: true, domain: 'shares.test' },
  proxy: {
    public_url: 'http://*.piko.test:8080',
    tls: { passthrough: 'on' },
    // Lets the TCP route reach the share's HTTP listener.
    forwarded: 'replace',
    hosts: [{ host: '*.paths.test', path: '/app', endpoint: '{1}' }],
  },
})
const viaHeader = (id) => ({ fields: { 'x-piko-endpoint': id } })
const viaTcpRoute = (id) => ({ path: `/_piko/v1/tcp/${id}`, upgrade: true })

const REQUESTS = [
  [200, HOST],
  [200, `${HOST.toUpperCase()}.:8080`],
  [200, HOST, viaHeader(SHARE)],
  [200, 'shop.piko.test'],
  [101, 'piko.test', viaTcpRoute(SHARE)],
  [421, `${SHARE}.piko.test`],
  [421, `${SHARE}.piko.test`, { upgrade: true }],
  [421, `${SHARE}.a.shares.test`],
  [421, `${SHARE}.paths.test`, { path: '/app/' }],
  [421, 'shop.piko.test', viaHeader(SHARE)],
  [421, 'public-bob--web.shares.test', viaHeader(SHARE)],
  [421, 'shop.shares.test'],
  [421, 'shares.test', viaHeader('shop')],
  [421, HOST, viaHeader('shop')],
  [421, HOST, viaTcpRoute('shop')],
  [421, HOST, { fields: { 'x-piko-tenant-id': 'acme' } }],
]

test('only shares are served on the share domain, and only there, directly and relayed', async () => {
  const n1 = await startEnrollingNode('n1', [], SETTINGS)
  const n2 = await startEnrollingNode(
    'n2',
    [`--cluster.join=${formatHostPort(n1.addresses.gossip)}`],
    SETTINGS,
  )
  await runPiko(`tenant create acme ${atNode(n1)}`)
  await expect
    .poll(async () => (await runPiko(`tenant list ${atNode(n2)}`)).stdout)
    .toContain('acme')
  const service = await HttpService.start((_, response) => response.end())
  onTestFinished(async () => service.close())
  const token = (
    await runPiko(`token create --key ${UPSTREAM_SECRET} --listen shop,public-ann--* --hosts *`)
  ).stdout.trim()
  const flags = [`--connect.token=${token}`]
  const { upstream } = n1.addresses
  await startAgent(upstream, service, { endpointId: 'shop', flags })
  await startAgent(upstream, service, { endpointId: SHARE, flags })
  await startTcpAgent(upstream, service, { endpointId: 'public-ann--tls', protocol: 'tls', flags })
  const claimant = await serve('public-ann--claim', () => new Response('', { status: 418 }), {
    url: n1.url,
    token,
    tunnels: 1,
    hosts: ['shop.piko.test'],
  })
  onTestFinished(async () => claimant.shutdown())
  for (const id of ['shop', SHARE, 'public-ann--tls', 'public-ann--claim'])
    await waitForEndpoint(n2, 'n1', { endpointId: id })

  // The service reports a ClientHello as an invalid request.
  let helloCount = 0
  service.server.on('clientError', (error, socket) => {
    if (error.code === 'HPE_INVALID_METHOD') helloCount += 1
    socket.destroy()
  })
  for (const { proxy } of [n1.addresses, n2.addresses]) {
    for (const [status, host, options] of REQUESTS) {
      const result = await tryAccess(proxy, { ...options, fields: { host, ...options?.fields } })
      expect([result.status, host, options]).toEqual([status, host, options])
    }
    const session = connectHttp2(`http://${formatHostPort(proxy)}`)
    for (const [status, host] of REQUESTS.filter((row) => row.length === 2)) {
      const [headers] = await once(session.request({ ':authority': host }).resume(), 'response')
      expect([headers[':status'], host]).toEqual([status, host])
    }
    session.close()
    for (const domain of ['piko.test', 'shares.test']) {
      helloCount = 0
      await once(connectTls({ ...proxy, servername: `public-ann--tls.${domain}` }), 'error')
      expect(helloCount).toBe(domain === 'shares.test' ? 1 : 0)
    }
  }

  const url = `http://${HOST}:8080`
  expect(
    await fetchEndpointStatus({ url: n2.url, token, connectTimeoutMs: 10_000 }, SHARE),
  ).toMatchObject({ url })
  const addresses = JSON.parse((await adminPage(n1, '/api/v1/addresses')).text)
  expect(new ClientCommands(addresses, '').curlCommand({ id: SHARE })).toBe(`curl ${url}`)
  const piko = async (line) => runPiko(`${line} ${atNode(n1)}`)
  expect(JSON.parse((await adminPage(n1, `/api/v1/endpoints/${SHARE}`)).text).urls).toEqual([url])
  expect((await piko('tenant create b --domains shares.test')).stderr).toContain(
    'within sharing.domain',
  )
})
