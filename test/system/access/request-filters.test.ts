import { once } from 'node:events'
import { connect } from 'node:tls'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { localReply } from '#io/net/http/local-reply.ts'
import { AccessRules } from '#server/ingress/access/rules/access-rules.ts'
import { EndpointPolicies } from '#server/ingress/access/endpoint-policy.ts'
import type { Verdict } from '#server/ingress/access/access-request.ts'
import type { RequestFilter } from '#server/ingress/access/request-filter.ts'
import { errorCode } from '#std/errors.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { metricOf } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { sendHttp2, connectHttp2, openStream } from '../../support/http2/http2-client.ts'
import { dialPort, ENDPOINT, type RunningServer, startAgent } from '../../support/piko/piko.ts'
import { startServer, startTcpAgent, WORKERS } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { TcpRouteClient } from '../../support/piko/tcp.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

/** Filters and methods that a test adds to a running node, as a feature does. */

const BYTES = Buffer.of(0, 0xff, 0xc3, 10)
const REDIRECT = localReply(302, { Location: '/login', 'Set-Cookie': ['a=1', 'b=2'] }, BYTES)
const GET = `GET / HTTP/1.1\r\nHost: ${ENDPOINT}.example.com\r\n`
const UPGRADE = `${GET}Connection: Upgrade\r\nUpgrade: chat\r\n\r\n`
const ERRORS = 'piko_proxy_errors_total{reason="refused"}'

async function filteredNode(filters: RequestFilter[], yaml = ''): Promise<RunningServer> {
  const add = vi.spyOn(EndpointPolicies.prototype, 'add')
  const node = await startServer(['--proxy.tls.passthrough=on'], yaml)
  const policies = add.mock.contexts[0] as EndpointPolicies
  add.mockRestore()
  for (const filter of filters) policies.add(() => filter)
  return node
}

async function serve(node: RunningServer, flags: string[] = []): Promise<HttpService> {
  const service = await HttpService.start((_request, response) => void response.end('hi'))
  onTestFinished(async () => service.close())
  await startAgent(node.addresses.upstream, service, { flags })
  await node.log.logged('upstream connected')
  return service
}

async function rawService(): Promise<RawService> {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  return service
}

/** A node whose rules allow a method that waits until the test decides. */
async function waitingNode(filters: RequestFilter[], settings = {}) {
  const rule = { endpoint: '*', allow: ['forward'], forward_url: 'http://unused.test' }
  const proxy = { access: [rule, { ...rule, tenant: '*' }] }
  const watch = vi.spyOn(AccessRules.prototype, 'watch')
  const node = await filteredNode(filters, JSON.stringify({ proxy, ...settings }))
  const waiting = []
  const identify = async () => new Promise((resolve) => waiting.push(resolve))
  watch.mock.contexts[0].methods.set('forward', { name: 'forward', identify })
  watch.mockRestore()
  const asked = async () => {
    await expect.poll(() => waiting.length).toBe(1)
    return waiting.pop()
  }
  return { node, asked }
}

const PROOF = { method: 'forward' }

// The filters of these tests live in this process.
describe.runIf(WORKERS === 1)('request filters', () => {
  test("a filter's local reply is sent with its status, headers and body over HTTP/1.1 and HTTP/2", async () => {
    const behind = vi.fn<() => Verdict>()
    const node = await filteredNode([{}, { request: () => REDIRECT }, { request: behind }])
    const service = await serve(node)
    const session = await connectHttp2(node.addresses.proxy)
    const headers = { location: '/login', 'set-cookie': ['a=1', 'b=2'], 'content-length': '4' }
    const whole = { status: 302, headers, body: BYTES }
    expect(await send(node.addresses.proxy)).toMatchObject(whole)
    expect(await sendHttp2(session)).toMatchObject(whole)
    expect(await sendHttp2(session, { ':method': 'POST' }, 'unread')).toMatchObject(whole)
    const head = { ...whole, body: Buffer.alloc(0) }
    expect(await send(node.addresses.proxy, { method: 'HEAD' })).toMatchObject(head)
    expect(await sendHttp2(session, { ':method': 'HEAD' })).toMatchObject(head)
    expect([service.requests.length, behind.mock.calls.length]).toEqual([0, 0])
    expect(await metricOf(node, ERRORS)).toBe(0)
  })

  test('a local 204 reply has no Content-Length, and the connection can be reused', async () => {
    const node = await filteredNode([{ request: () => localReply(204, { 'X-A': 'b' }) }])
    const client = await dialPort(node.addresses.proxy)
    client.send(`${GET}\r\n${GET}\r\n`)
    for (const { start, lines } of [await client.head(), await client.head()]) {
      expect(start).toBe('HTTP/1.1 204 No Content')
      expect(lines.join()).not.toMatch(/content-length/i)
    }
    const response = await sendHttp2(await connectHttp2(node.addresses.proxy))
    expect(response).toMatchObject({ status: 204, headers: { 'x-a': 'b' } })
  })

  test("upgrades and TCP connections also get a filter's local reply", async () => {
    const node = await filteredNode([{ request: () => localReply(451, {}, 'not here') }])
    const client = await dialPort(node.addresses.proxy)
    client.send(UPGRADE)
    expect(await client.rest()).toMatch(/^HTTP\/1.1 451 .*\r\n\r\nnot here$/s)
    expect(await new TcpRouteClient(node).refused()).toEqual({ status: 451, body: 'not here' })
  })

  test('an async auth method can allow the request, reply locally, or fail with a 500', async () => {
    const behind = vi.fn<() => Verdict>()
    const { node, asked } = await waitingNode([{ request: behind }])
    await serve(node)
    const ask = async (found) => {
      const response = send(node.addresses.proxy, { method: 'POST' }, 'body')
      const decide = await asked()
      decide(found())
      return (await response).status
    }
    expect(await ask(() => REDIRECT)).toBe(302)
    expect(behind).not.toHaveBeenCalled()
    expect(await ask(() => PROOF)).toBe(200)
    expect(await ask(async () => Promise.reject(new Error('the directory is down')))).toBe(500)
  })

  test('a request is denied if its endpoint is blocked while an async auth method is pending', async () => {
    const { node, asked } = await waitingNode([])
    await serve(node)
    const response = send(node.addresses.proxy)
    const decide = await asked()
    await new ApiClient(node).get('blockEndpoint', { params: { id: ENDPOINT } })
    decide(PROOF)
    expect((await response).status).toBe(403)
  })

  test('a client that disconnects while an async auth method is pending releases its tenant quota', async () => {
    const key = makeSigningKey('HS256')
    const tenant = {
      id: 'acme',
      auth: { hmac_secret_key: key.verifier },
      domains: ['example.com'],
      limits: { requests_in_flight: 1 },
    }
    const { node, asked } = await waitingNode([], { upstream: { tenants: [tenant] } })
    const token = await signToken(key, { exp: secondsFromNow(300) })
    const service = await serve(node, ['--connect.tenant-id', 'acme', '--connect.token', token])
    const headers = { 'x-piko-tenant-id': 'acme' }
    const session = await connectHttp2(node.addresses.proxy)
    const stream = openStream(session, headers)
    const ofStream = await asked()
    stream.close(8)
    await new Promise((resolve) => session.ping(resolve))
    ofStream(PROOF)
    const client = await dialPort(node.addresses.proxy)
    client.send(`${GET}x-piko-tenant-id: acme\r\n\r\n`)
    const ofSocket = await asked()
    client.reset()
    // The node has seen the reset when it has read a later request.
    const response = send(node.addresses.proxy, { headers })
    const ofLast = await asked()
    ofSocket(PROOF)
    await new Promise((resolve) => session.ping(resolve))
    ofLast(PROOF)
    expect((await response).status).toBe(200)
    expect(service.requests).toHaveLength(1)
  })

  test("a filter's local reply to a TLS passthrough connection is sent as a TLS alert", async () => {
    const request = vi.fn<() => Verdict>()
    const node = await filteredNode([{ request }])
    const service = await rawService()
    await startTcpAgent(node.addresses.upstream, service, { protocol: 'tls' })
    await node.log.logged('upstream connected')
    const dial = async (verdict: Verdict) => {
      request.mockReturnValue(verdict)
      const socket = connect({ ...node.addresses.proxy, servername: `${ENDPOINT}.example.com` })
      onTestFinished(() => void socket.destroy())
      return once(socket, 'error')
    }
    const [error] = await dial(localReply(403))
    expect(errorCode(error)).toBe('ERR_SSL_TLSV1_ALERT_ACCESS_DENIED')
    void dial(undefined)
    // A record of the handshake: the ClientHello.
    expect(await (await service.connection()).bytes(2)).toEqual(Buffer.of(22, 3))
  })

  test('response hooks modify the response headers in order, including those of an upgrade', async () => {
    const hook = (name: string): RequestFilter => ({
      response: (fields, status, { clientAddress }) => [
        ...fields,
        'X-Seen',
        `${name} ${status} ${clientAddress}`,
      ],
    })
    const node = await filteredNode([hook('a'), {}, hook('b')])
    const service = await rawService()
    await startAgent(node.addresses.upstream, service, { flags: ['--affinity', 'cookie:sticky'] })
    await node.log.logged('upstream connected')
    const exchanges = [
      [UPGRADE, 101, 'Connection: Upgrade\r\nUpgrade: chat'],
      [`${GET}\r\n`, 200, 'Content-Length: 0'],
    ] as const
    for (const [request, status, fields] of exchanges) {
      const client = await dialPort(node.addresses.proxy)
      client.send(request)
      const peer = await service.connection()
      await peer.head()
      peer.send(`HTTP/1.1 ${status} Yes\r\n${fields}\r\n\r\n`)
      const { lines } = await client.head()
      expect(lines.filter((line) => /^(X-Seen|Set-Cookie)/.test(line))).toEqual([
        expect.stringMatching(/^Set-Cookie/),
        `X-Seen: a ${status} 127.0.0.1`,
        `X-Seen: b ${status} 127.0.0.1`,
      ])
    }
  })
})
