import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo, Server, Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { connect, createServer as createTlsServer, type TLSSocket } from 'node:tls'
import { describe, expect, onTestFinished, test } from 'vitest'
import { listen } from '#sdk/listen.ts'
import { errorCode, toError } from '#std/errors.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { waitForEndpoint, metricOf, startCluster } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import {
  dialPort,
  ENDPOINT,
  startAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import type { RunningAgent, RunningServer } from '../../support/piko/piko.ts'
import { receiveAndHash, sendAndHash } from '../../support/network/bulk-transfer.ts'
import { PLACEMENTS, startForward, type Placement } from '../../support/piko/tcp.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { Wire } from '../../support/http/wire.ts'

/** TLS connections that pass through to services with certificates of their own. */

const HOST = `${ENDPOINT}.piko.example.com`
const authority = new TestCa()
const ofService = readCertificate(authority.issue({ names: [`DNS:${HOST}`, 'DNS:app.example'] }))
const ofNode = authority.issue({ names: ['DNS:*.piko.example.com'] })
const KEY = makeSigningKey('HS256')
const UNRECOGNIZED = 'ERR_SSL_TLSV1_UNRECOGNIZED_NAME'
const ON = '--proxy.tls.passthrough=on'
const WITH_CERTIFICATE = [ON, `--proxy.tls.cert=${ofNode.cert}`, `--proxy.tls.key=${ofNode.key}`]

interface Nodes {
  /** The node that clients connect to. */
  readonly edge: RunningServer
  readonly agent: RunningAgent
}

/** Starts nodes, and an agent for the TLS service at `port`. */
async function startNodes(
  port: number,
  placement: Placement = 'one node',
  flags: readonly string[] = [ON],
): Promise<Nodes> {
  const count = placement === 'one node' ? 1 : 2
  const nodes = await startCluster(count, { flags })
  const [owner, edge] = [nodes[0] as RunningServer, nodes.at(-1) as RunningServer]
  const agent = await startTcpAgent(owner.addresses.upstream, { port }, { protocol: 'tls' })
  await (count === 1 ? edge.log.logged('upstream connected') : waitForEndpoint(edge, 'n1'))
  return { edge, agent }
}

async function listening(server: Server): Promise<number> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

/** Starts a service that responds to `GET /path` with the path. */
async function httpsService(): Promise<number> {
  return listening(createServer(ofService, (request, response) => void response.end(request.url)))
}

async function dialTls(node: RunningServer, servername = HOST): Promise<TLSSocket> {
  const { port } = node.addresses.proxy
  const options = { host: '127.0.0.1', port, servername, ca: authority.pem, allowHalfOpen: true }
  const socket = connect({ ...options, checkServerIdentity: () => undefined })
  onTestFinished(() => void socket.destroy())
  await once(socket, 'secureConnect')
  return socket
}

/** The names in the certificate that a client gets. */
async function namesFor(node: RunningServer, servername: string): Promise<string | undefined> {
  return (await dialTls(node, servername)).getPeerCertificate().subjectaltname
}

/** The error code with which a handshake fails. */
async function alertFor(node: RunningServer, servername: string): Promise<string | undefined> {
  return errorCode(await dialTls(node, servername).then(() => undefined, toError))
}

/** Sends a request with `openssl s_client` and resolves with its output. */
async function openssl({ port }: { readonly port: number }, request: string): Promise<string> {
  const options = ['-verify_return_error', '-CAfile', authority.cert, '-verify_hostname', HOST]
  const to = ['-connect', `127.0.0.1:${port}`, '-servername', HOST]
  return new Promise((resolve, reject) => {
    const client = execFile('openssl', ['s_client', ...to, ...options, '-ign_eof'], (error, out) =>
      error === null ? resolve(out) : reject(error),
    )
    client.stdin?.end(request)
  })
}

describe.each(PLACEMENTS)('with client and upstream on %s', (placement) => {
  test("openssl sees the service's own certificate, which the nodes do not have", async ({
    skip,
  }) => {
    if (spawnSync('openssl', ['version']).status !== 0) skip('openssl is not installed')
    const { stdout, stderr } = spawnSync('openssl', ['s_client', '-help'], { encoding: 'utf8' })
    skip(
      !(stdout + stderr).includes('-verify_hostname'),
      'openssl lacks -verify_hostname (LibreSSL)',
    )
    const { edge } = await startNodes(await httpsService(), placement)
    const request = `GET /hello HTTP/1.1\r\nHost: ${HOST}\r\nConnection: close\r\n\r\n`
    const output = await openssl(edge.addresses.proxy, request)
    expect(output).toContain('Verify return code: 0 (ok)')
    expect(output).toMatch(/\r\n\r\n(?:6\r\n)?\/hello/)
  })

  test('4 MiB are transferred intact in both directions at once', async () => {
    const byteCount = 4 * 1024 * 1024
    const service = createTlsServer({ ...ofService, allowHalfOpen: true })
    const { edge } = await startNodes(await listening(service), placement)
    const accepted = once(service, 'secureConnection') as Promise<[TLSSocket]>
    const client = await dialTls(edge)
    const [peer] = await accepted
    const [up, down, received, sent] = await Promise.all([
      sendAndHash(client, byteCount),
      receiveAndHash(client),
      receiveAndHash(peer),
      sendAndHash(peer, byteCount),
    ])
    expect([received, down]).toEqual([up, sent])
  })

  test('half-closes and resets propagate through a passthrough connection', async () => {
    const service = createTlsServer({ ...ofService, allowHalfOpen: true })
    const { edge } = await startNodes(await listening(service), placement)
    const first = once(service, 'secureConnection') as Promise<[TLSSocket]>
    const client = new Wire(await dialTls(edge))
    const peer = new Wire((await first)[0])
    client.send('last words')
    client.finish()
    expect(await peer.rest()).toBe('last words')
    peer.send('still talking')
    peer.finish()
    expect(await client.rest()).toBe('still talking')
    const below = once(service, 'connection') as Promise<[Socket]>
    const other = new Wire(await dialTls(edge))
    ;(await below)[0].resetAndDestroy()
    expect(await other.ending()).toBe('reset')
  })

  test('an unreachable service results in a TLS alert, and the agent logs the reason', async () => {
    const service = createServer(ofService)
    const port = await listening(service)
    service.close()
    const { edge, agent } = await startNodes(port, placement)
    expect(await alertFor(edge, HOST)).toBe('ERR_SSL_TLSV1_ALERT_INTERNAL_ERROR')
    await agent.log.logged('service unreachable')
  })
})

test('a ClientHello can arrive one byte at a time', async () => {
  const { edge } = await startNodes(await httpsService())
  const { port } = edge.addresses.proxy
  const pieces = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _encoding, done) => {
      for (const byte of chunk) wire.socket.write(Buffer.of(byte))
      done()
    },
  })
  const wire = await dialPort({ host: '127.0.0.1', port })
  wire.socket.on('data', (chunk: Buffer) => void pieces.push(chunk))
  const client = connect({ socket: pieces, servername: HOST, ca: authority.pem })
  await once(client, 'secureConnect')
  expect(client.authorized).toBe(true)
})

test('a port without a certificate rejects unknown SNI names, and still serves plain HTTP', async () => {
  const { edge } = await startNodes(await httpsService())
  expect(await alertFor(edge, 'other.piko.example.com')).toBe(UNRECOGNIZED)
  expect(await alertFor(edge, '')).toBe(UNRECOGNIZED)
  const service = await HttpService.start((_request, response) => void response.end('clear'))
  await startAgent(edge.addresses.upstream, service, { endpointId: 'other' })
  await edge.log.logged('upstream connected', 2)
  const { body } = await send(edge.addresses.proxy, { headers: { 'x-piko-endpoint': 'other' } })
  expect(body.toString()).toBe('clear')
})

test('a port with a certificate terminates TLS for SNI names that have no passthrough listener', async () => {
  const { edge } = await startNodes(await httpsService(), 'one node', WITH_CERTIFICATE)
  expect(await namesFor(edge, HOST)).toContain('app.example')
  for (const name of ['other.piko.example.com', '']) {
    expect(await namesFor(edge, name)).toBe('DNS:*.piko.example.com')
  }
  // A browser may send a request for the endpoint on a connection to another name.
  const tls = { ca: authority.pem, servername: 'other.piko.example.com' }
  const { status, body } = await send(edge.addresses.proxy, { tls })
  expect([status, body.toString()]).toEqual([
    421,
    '{"error":"this endpoint takes TLS connections that pass through"}',
  ])
})

test('the SNI name can be a configured or claimed custom domain', async () => {
  const yaml = `proxy:
  hosts:
    - host: app.example
      endpoint: ${ENDPOINT}
`
  const port = await httpsService()
  const node = await startServer([ON, '--upstream.auth.hmac-secret-key', KEY.verifier], yaml)
  const token = await signToken(KEY, { piko: { hosts: ['claimed.example'] } })
  const flags = ['--hosts', 'claimed.example', '--connect.token', token]
  await startTcpAgent(node.addresses.upstream, { port }, { protocol: 'tls', flags })
  await node.log.logged('upstream connected')
  for (const name of ['app.example', 'App.Example', 'claimed.example']) {
    expect(await namesFor(node, name)).toContain(HOST)
  }
  expect(await alertFor(node, 'other.example')).toBe(UNRECOGNIZED)
})

test("passthrough routes by tenant domain, and the tenant's limits apply", async () => {
  const yaml = `upstream:
  tenants:
    - id: acme
      domains: [acme.example]
      auth: { hmac_secret_key: ${KEY.verifier} }
      limits: { requests_in_flight: 1 }
`
  const port = await httpsService()
  const node = await startServer([ON], yaml)
  const flags = ['--connect.tenant-id', 'acme', '--connect.token', await signToken(KEY, {})]
  await startTcpAgent(node.addresses.upstream, { port }, { protocol: 'tls', flags })
  await node.log.logged('upstream connected')
  expect(await alertFor(node, HOST)).toBe(UNRECOGNIZED)
  const name = `${ENDPOINT}.acme.example`
  const only = await dialTls(node, name)
  expect(await alertFor(node, name)).toBe('ERR_SSL_TLSV1_ALERT_INTERNAL_ERROR')
  only.destroy()
  await node.log.entry('request', ({ request }) => (request as { status: number }).status === 101)
  expect(await namesFor(node, name)).toContain(HOST)
})

test('a blocked endpoint results in an access_denied TLS alert', async () => {
  const { edge } = await startNodes(await httpsService(), 'one node', [ON, '--proxy.hold=1m'])
  const params = { id: ENDPOINT }
  await new ApiClient(edge).get('blockEndpoint', { params, body: { for: '1h', reason: 'abuse' } })
  expect(await alertFor(edge, HOST)).toBe('ERR_SSL_TLSV1_ALERT_ACCESS_DENIED')
})

test('a stopping node lets passthrough connections finish', async () => {
  const service = createTlsServer({ ...ofService, allowHalfOpen: true })
  const flags = [ON, '--grace-period', '1m']
  const { edge } = await startNodes(await listening(service), 'one node', flags)
  const accepted = once(service, 'secureConnection') as Promise<[TLSSocket]>
  const client = new Wire(await dialTls(edge))
  const peer = new Wire((await accepted)[0])
  const stopped = edge.stop()
  await edge.log.logged('node leaving')
  client.send('one more question')
  client.finish()
  expect(await peer.rest()).toBe('one more question')
  peer.send('the last answer')
  peer.finish()
  expect(await client.rest()).toBe('the last answer')
  await stopped
  expect(edge.log.count('grace period is over; cutting what is still in flight')).toBe(0)
})

test('a stopping node does not wait for an incomplete ClientHello', async () => {
  const { edge } = await startNodes(await httpsService(), 'one node', [
    ON,
    '--proxy.http.read-header-timeout=0',
  ])
  const client = await dialPort(edge.addresses.proxy)
  client.send('\x16\x03\x01')
  await edge.stop()
  // The kernel sends a reset if the node closes the socket before it has read the bytes.
  expect(['end', 'reset']).toContain(await client.ending())
})

test('a TLS agent gets a notice when passthrough is disabled on its node', async () => {
  const { edge, agent } = await startNodes(await httpsService(), 'one node', [])
  await agent.log.logged('notice of a node')
  expect(agent.log.fieldsOf('notice of a node')).toMatchObject([
    { notice: 'TLS passthrough is disabled on this node (proxy.tls.passthrough is off)' },
  ])
  const { status } = await send(edge.addresses.proxy, { headers: { 'x-piko-endpoint': ENDPOINT } })
  expect(status).toBe(421)
})

test('a passthrough connection shows in the metrics while open, and is logged when it closes', async () => {
  const { edge } = await startNodes(await httpsService())
  const client = await dialTls(edge)
  expect(await metricOf(edge, 'piko_proxy_tcp_connections_in_flight')).toBe(1)
  client.destroy()
  const { request } = await edge.log.entry('request', () => true)
  expect(request).toMatchObject({ method: 'TLS', host: HOST, endpoint: ENDPOINT, status: 101 })
  expect(await metricOf(edge, 'piko_proxy_tcp_connections_in_flight')).toBe(0)
  expect(await metricOf(edge, 'piko_proxy_tcp_sent_bytes_total')).toBeGreaterThan(500)
})

test('piko forward can also reach a TLS passthrough endpoint', async () => {
  const { edge } = await startNodes(await httpsService())
  const { address } = await startForward(edge.addresses.proxy)
  const tls = { ca: authority.pem, servername: HOST }
  expect((await send(address, { tls, path: '/forwarded' })).body.toString()).toBe('/forwarded')
})

test('an SDK listener with servesTls terminates TLS with its own certificate', async () => {
  const node = await startServer([ON])
  const { port } = node.addresses.upstream
  const listener = await listen(ENDPOINT, { url: `http://127.0.0.1:${port}`, servesTls: true })
  onTestFinished(async () => listener.shutdown())
  listener.serve(createServer(ofService, (_request, response) => void response.end('program')))
  const tls = { ca: authority.pem, servername: HOST }
  expect((await send(node.addresses.proxy, { tls })).body.toString()).toBe('program')
})
