import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { listen } from '#sdk/index.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { Session } from '#core/yamux/session.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { waitForEndpoint, metricOf, startCluster } from '../../support/piko/cluster.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { dialPort, ENDPOINT, startAgent, startServer, WORKERS } from '../../support/piko/piko.ts'
import type { RunningServer } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { startListener } from '../../support/piko/sdk.ts'
import { skipTestsIf } from '../../support/runner/skip-tests-if.ts'
import { StallingLink } from '../../support/network/stalling-link.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

/** Links that stand still for a while: requests go elsewhere, and streams go on afterwards. */

const SILENT_TUNNELS = 'piko_upstreams_silent_tunnels'
const OK = 'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok'
const key = makeSigningKey('HS256')
const AUTH = ['--upstream.auth.hmac-secret-key', key.verifier]

async function startService(): Promise<RawService> {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  return service
}

async function send(node: RunningServer, method: string, { fields = '', body = '' } = {}) {
  const client = await dialPort(node.addresses.proxy)
  const head = `${method} / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n${fields}`
  client.send(`${head}Content-Length: ${body.length}\r\n\r\n${body}`)
  return client
}

/** Responds to the next request, and returns its method. */
async function serveNext(service: RawService): Promise<string | undefined> {
  const wire = await service.connection()
  const { start } = await wire.message()
  wire.send(OK)
  return start.split(' ')[0]
}

/** A response that has begun. */
async function beginDownload(node: RunningServer, service: RawService, fields = '') {
  const client = await send(node, 'GET', { fields })
  const source = await service.connection()
  await source.head()
  source.send('HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 6\r\n\r\nabc')
  await client.until('abc')
  const finish = async (): Promise<void> => {
    source.send('def')
    source.finish()
    expect(await client.until('def')).toBe('def')
  }
  return { client, source, finish }
}

async function tunnelsOf(node: RunningServer) {
  return (await new ApiClient(node).get('listTunnels')).tunnels
}

async function untilInFlight(node: RunningServer, count: number): Promise<void> {
  await expect.poll(async () => tunnelsOf(node)).toMatchObject([{ in_flight: count }])
}

/** The events of tunnels from now on. */
function eventsOf(node: RunningServer): string[] {
  const events: string[] = []
  node.server.components.events.subscribe(({ type, data }) => {
    if (type.startsWith('tunnel.')) events.push(`${type} ${(data.reason as string) ?? ''}`.trim())
  })
  return events
}

test('during a network outage the agent reconnects, and a download on the old tunnel resumes afterwards', async () => {
  const [node, service] = [await startServer(), await startService()]
  const link = await StallingLink.to(node.addresses.upstream)
  const agent = await startAgent(link.address, service)
  await node.log.logged('upstream connected')
  const download = await beginDownload(node, service)
  link.stall()
  const [get, post] = [await send(node, 'GET'), await send(node, 'POST', { body: 'once' })]

  expect(await serveNext(service)).toBe('GET')
  expect((await get.message()).status).toBe(200)
  await node.log.logged('upstream silent')
  await agent.log.logged('silent tunnel keeps its streams')
  expect(await tunnelsOf(node)).toContainEqual(expect.objectContaining({ silent: true }))
  await expect.poll(async () => metricOf(node, SILENT_TUNNELS)).toBe(1)

  // The agent refuses both old streams. So the GET is not repeated late, and the POST can move.
  link.resume()
  expect(await serveNext(service)).toBe('POST')
  expect((await post.message()).status).toBe(200)
  await download.finish()
  expect(await node.log.entry('upstream disconnected')).not.toMatchObject({
    reason: 'keep-alive-timeout',
  })
  expect(service.accepted).toBe(3)
})

/** Lets the ends of a session notice an outage now, and not after 8 s. */
function hasten() {
  const receive = vi.spyOn(Session.prototype, 'receive')
  onTestFinished(() => receive.mockRestore())
  const fits = {
    node: ({ role, peerOpensStreamsForClients }) =>
      role === 'server' && !peerOpensStreamsForClients,
    listener: ({ role, peerOpensStreamsForClients }) =>
      role === 'client' && peerOpensStreamsForClients,
  }
  return (...ends: (keyof typeof fits)[]): void => {
    const busy = [...new Set(receive.mock.contexts)].filter(({ streamCount }) => streamCount > 0)
    for (const session of busy) {
      if (!ends.some((end) => fits[end](session.streams.config))) continue
      session.markUnresponsive(new YamuxError('keep-alive-timeout'), performance.now())
    }
  }
}

/** An SDK listener with a download, whose link has just stalled. */
async function stalled({ flags = [], options = {}, fields = '', prepare = async () => {} } = {}) {
  const notice = hasten()
  const [node, service] = [await startServer(flags), await startService()]
  await prepare(node)
  const link = await StallingLink.to(node.addresses.upstream)
  const [url, log] = [`http://127.0.0.1:${link.address.port}`, new LogWatch()]
  const listener = await startListener(url, { logger: log, ...options })
  await expect.poll(async () => tunnelsOf(node)).toHaveLength(1)
  listener.forwardTo(service.port)
  const download = await beginDownload(node, service, fields)
  const events = eventsOf(node)
  link.stall()
  return { notice, node, service, link, url, log, listener, download, events }
}

describe('a tunnel that cannot recover', () => {
  const CLOSED = { reason: 'connection-lost' }

  test('is closed when its listener gets a reset and reconnects to another node', async () => {
    const [[node, other], service] = [await startCluster(2), await startService()]
    const link = await StallingLink.to(node.addresses.upstream)
    const listener = await startListener(`http://127.0.0.1:${link.address.port}`, { tunnels: 1 })
    listener.forwardTo(service.port)
    await waitForEndpoint(other, node.id)
    await beginDownload(node, service)
    link.route = other.addresses.upstream
    link.stall()
    link.resetClients()
    expect(await node.log.entry('upstream disconnected')).toMatchObject(CLOSED)
  })

  test('is closed when the reset arrives after the listener has reconnected', async () => {
    const { notice, node, link, log } = await stalled()
    notice('listener')
    await log.logged('connected', 2)
    link.resetClients()
    expect(await node.log.entry('upstream disconnected')).toMatchObject(CLOSED)
  })

  test('is closed at both ends when the listener reconnects from another address', async () => {
    const { notice, node, link, log } = await stalled()
    link.route = { localAddress: '127.0.0.2' }
    notice('listener')
    expect(await node.log.entry('upstream disconnected')).toMatchObject(CLOSED)
    await log.logged('unresponsive tunnel closed')
  })

  test('cannot be reported by another agent that knows its tunnel ID and listener ID', async () => {
    const { notice, node, link, download } = await stalled()
    notice('node')
    const [nodeId, id] = (await tunnelsOf(node))[0].id.split('.')
    const listenerId = String((await node.log.entry('upstream connected'))['listener-id'])
    const other = await dialPort(node.addresses.upstream)
    other.send(
      `GET /piko/v1/upstream/${ENDPOINT} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n` +
        'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
        `Sec-WebSocket-Key: ${'A'.repeat(22)}==\r\nx-piko-agent: id="${listenerId}"\r\n` +
        `x-piko-lost: ${id}@${nodeId},${listenerId}@${nodeId},${listenerId}@%zz,@\r\n\r\n`,
    )
    await node.log.logged('upstream connected', 2)
    link.resume()
    await download.finish()
    expect(node.log.count('upstream disconnected')).toBe(0)
  })
})

describe('an unresponsive (silent) tunnel', () => {
  skipTestsIf(WORKERS > 1 ? 'the sessions of workers are in other processes' : undefined)

  const LOST = 'tunnel.disconnected keep-alive-timeout'

  test('a tunnel returns to rotation after an outage that the node detected but the agent did not', async () => {
    const { notice, node, service, link, download, events } = await stalled()
    notice('node')
    expect(events).toEqual([LOST])
    link.resume()
    await node.log.logged('upstream is responsive again')
    const client = await send(node, 'GET')
    await serveNext(service)
    expect((await client.message()).status).toBe(200)
    await download.finish()
    expect([events, node.log.count('upstream connected')]).toEqual([[LOST, 'tunnel.connected'], 1])
  })

  test('an unresponsive tunnel that was replaced emits no further event when it recovers or closes', async () => {
    const { notice, node, link, download, events } = await stalled()
    notice('node', 'listener')
    await node.log.logged('upstream connected', 2)
    link.resume()
    await node.log.logged('upstream is responsive again')
    await download.finish()
    await node.log.logged('upstream disconnected')
    expect(events).toEqual([LOST, 'tunnel.connected'])
    expect(await tunnelsOf(node)).toMatchObject([{ moving: false }])
  })

  test('both ends close an unresponsive tunnel after the outage timeout, and log the keep-alive timeout as the reason', async () => {
    const { notice, node, log, download, events } = await stalled({
      flags: ['--stream.outage-timeout', '1s'],
      options: { outageTimeoutMs: 1_000 },
    })
    notice('node', 'listener')
    await Promise.all([download.client.ending(), download.source.ending()])
    expect(node.log.fieldsOf('upstream disconnected')).toMatchObject([
      { reason: 'keep-alive-timeout' },
    ])
    expect(await log.entry('unresponsive tunnel closed')).toMatchObject({
      reason: 'the peer does not respond',
    })
    await node.log.logged('upstream connected', 2)
    expect(events).toEqual([LOST, 'tunnel.connected'])
  })

  test.each([
    ['node', { flags: ['--stream.outage-timeout', '0'] }],
    ['listener', { options: { outageTimeoutMs: 0 } }],
  ])(
    'the node closes an unresponsive tunnel immediately if the outage timeout of the %s is 0',
    async (_, fixture) => {
      const { notice, node } = await stalled(fixture)
      notice('node')
      expect([node.log.count('upstream silent'), node.log.count('upstream disconnected')]).toEqual([
        0, 1,
      ])
    },
  )

  const acme = { id: 'acme', auth: { hmac_secret_key: key.verifier }, limits: { connections: 1 } }
  const ofTenant = async () => ({
    prepare: async (node) => new ApiClient(node).get('createTenant', { body: acme }),
    options: { tenantId: 'acme', token: await signToken(key, {}) },
    fields: 'x-piko-tenant-id: acme\r\n',
  })
  const ONE_PLACE = [
    ['node', async () => ({ flags: ['--upstream.limits.max-tunnels', '1'] })],
    ['tenant', ofTenant],
  ] as const

  test.each(ONE_PLACE)(
    'a silent tunnel does not count against the tunnel limit of its %s, so its replacement ' +
      'can connect',
    async (_, fixture) => {
      const { notice, node, link, download } = await stalled(await fixture())
      notice('node', 'listener')
      await node.log.logged('upstream connected', 2)
      link.resume()
      await download.finish()
      expect(node.log.count('listener refused')).toBe(0)
    },
  )

  test.each(ONE_PLACE)(
    'a replacement can connect at the tunnel limit even if only the listener noticed the ' +
      'outage (%s limit)',
    async (_, fixture) => {
      const { notice, node, link, download } = await stalled(await fixture())
      notice('listener')
      link.resume()
      await node.log.logged('upstream connected', 2)
      expect(await tunnelsOf(node)).toContainEqual(expect.objectContaining({ moving: true }))
      await download.finish()
    },
  )

  test.each(ONE_PLACE)(
    'a recovered tunnel stays out of rotation if the tunnel limit of its %s was reached meanwhile',
    async (_, make) => {
      const fixture = await make()
      const { notice, node, link, url, download } = await stalled(fixture)
      notice('node')
      await startListener(url, fixture.options)
      link.resume()
      await node.log.logged('upstream is responsive again')
      expect(await metricOf(node, 'piko_upstreams_connected_upstreams')).toBe(1)
      expect(await tunnelsOf(node)).toContainEqual(expect.objectContaining({ moving: true }))
      await download.finish()
    },
  )

  test('a node keeps at most max_tunnels unresponsive tunnels', async () => {
    const { notice, node, service, link } = await stalled(await ONE_PLACE[0][1]())
    notice('node', 'listener')
    await node.log.logged('upstream connected', 2)
    const second = await beginDownload(node, service)
    link.stall()
    notice('node')
    await second.client.ending()
    expect([node.log.count('upstream silent'), await metricOf(node, SILENT_TUNNELS)]).toEqual([
      1, 1,
    ])
  })

  test('a tenant with a small quota keeps at most eight unresponsive tunnels', async () => {
    const fixture = await ofTenant()
    const { notice, node, service, link } = await stalled({
      ...fixture,
      options: { ...fixture.options, backoff: { minMs: 1, maxMs: 1 } },
    })
    for (let count = 2; count <= 9; count++) {
      notice('node', 'listener')
      await node.log.logged('upstream connected', count)
      await beginDownload(node, service, fixture.fields)
      link.stall()
    }
    notice('node')
    await expect.poll(async () => metricOf(node, SILENT_TUNNELS)).toBe(8)
    expect(node.log.count('upstream disconnected')).toBe(1)
  })

  const params = { id: ENDPOINT }
  test.each([
    ['a revocation', async (api) => api.get('revokeTokens', { body: { jti: 'one' } })],
    ['a block', async (api) => api.get('blockEndpoint', { params, body: {} })],
    [
      'an operator',
      async (api, node) => api.get('disconnectTunnel', { params: (await tunnelsOf(node))[0] }),
    ],
  ])('an unresponsive tunnel is closed by %s', async (_, act) => {
    const options = { token: await signToken(key, { jti: 'one' }) }
    const { notice, node, download } = await stalled({ flags: AUTH, options })
    notice('node')
    await act(new ApiClient(node), node)
    await download.client.ending()
    expect(await node.log.entry('upstream disconnected')).toMatchObject({ reason: 'closed' })
  })

  test('a request waiting on an unresponsive tunnel is not forwarded if its caller was revoked meanwhile', async () => {
    const fields = `Authorization: Bearer ${await signToken(key, { jti: 'caller' })}\r\n`
    const flags = ['--proxy.auth.hmac-secret-key', key.verifier]
    const { notice, node, service, link, download } = await stalled({ flags, fields })
    const post = await send(node, 'POST', { fields, body: 'late' })
    await untilInFlight(node, 2)
    notice('node', 'listener')
    await node.log.logged('upstream connected', 2)
    await new ApiClient(node).get('revokeTokens', { body: { jti: 'caller' } })
    await download.client.ending()
    link.resume()
    expect([(await post.message()).status, service.accepted]).toEqual([401, 1])
  })

  test('an unresponsive tunnel is closed when its token expires', async () => {
    const options = { token: async () => signToken(key, { exp: secondsFromNow(3) }) }
    const { notice, node, download } = await stalled({ flags: AUTH, options })
    notice('node')
    await download.client.ending()
    expect(node.log.count('upstream token expired')).toBe(1)
  })

  test('a replaced tunnel keeps renewing its token while it has open streams', async () => {
    let lifeSeconds = 4
    const options = { token: async () => signToken(key, { exp: secondsFromNow(lifeSeconds) }) }
    const { notice, node, link, download } = await stalled({ flags: AUTH, options })
    lifeSeconds = 3_600
    notice('node', 'listener')
    link.resume()
    await node.log.logged('upstream token renewed')
    expect(node.log.count('upstream token expired')).toBe(0)
    await download.finish()
  })

  test('an unresponsive tunnel does not delay the shutdown of the node or the listener', async () => {
    const flags = ['--grace-period', '10m', '--stream.outage-timeout', '10m']
    const { notice, node, listener } = await stalled({ flags, options: { outageTimeoutMs: 6e5 } })
    notice('node', 'listener')
    await listener.close()
    await node.stop()
    expect(await node.log.entry('upstream silent')).toMatchObject({ streams: 1 })
  })

  test.each([
    ['the same node', 0],
    ['another node', 1],
  ])(
    'an unresponsive tunnel keeps only non-retryable requests, and the rest are retried ' +
      '(entry: %s)',
    async (_, entry) => {
      const notice = hasten()
      const [nodes, service] = [await startCluster(2), await startService()]
      const [owner, edge] = [nodes[0], nodes[entry]]
      const link = await StallingLink.to(owner.addresses.upstream)
      await startAgent(link.address, service)
      await waitForEndpoint(nodes[1], 'n1')
      // A session that has never heard its peer keeps nothing.
      await expect.poll(async () => (await tunnelsOf(owner))[0]?.rtt_ms).toBeDefined()
      link.stall()
      const get = await send(edge, 'GET')
      const post = await send(edge, 'POST', { body: 'once' })
      const kept = [post]
      if (edge !== owner) {
        kept.push(await send(edge, 'PUT', { body: 'x'.repeat(100_000) }))
        const relayed = () =>
          [...owner.server.components.relays.incomingSessions].map(({ conn }) => conn)
        await expect.poll(() => relayed().some((conn) => conn.receivedBytes > 100_000)).toBe(true)
      }
      await untilInFlight(owner, kept.length + 1)
      await startAgent(owner.addresses.upstream, service)
      notice('node')
      expect(await serveNext(service)).toBe('GET')
      expect((await get.message()).status).toBe(200)
      expect(owner.log.fieldsOf('upstream silent')).toMatchObject([{ streams: kept.length }])
      expect([kept.map(({ pending }) => pending).join(''), service.accepted]).toEqual(['', 1])
    },
  )
})

test.each([-1, Number.NaN, 900_001, '1s'])(
  'listen rejects an outageTimeoutMs of %s',
  async (value) => {
    await expect(listen(ENDPOINT, { outageTimeoutMs: value })).rejects.toMatchObject({
      code: 'invalid-option',
    })
  },
)
