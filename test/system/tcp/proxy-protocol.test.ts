import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { describe, expect, onTestFinished, test } from 'vitest'
import {
  encodeProxyHeader,
  readProxyHeader,
  UNKNOWN_CLIENT_HEADER,
} from '#core/first-bytes/proxy-header.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { waitForEndpoint, metricOf, startCluster } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startHaproxy, startNginx, whyNoProgram } from '../../support/servers/other-proxies.ts'
import {
  dialPort,
  ENDPOINT,
  startAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { type RunningServer, WORKERS } from '../../support/piko/piko.ts'
import { skipWithout } from '../../support/runner/skip-without.ts'
import { PLACEMENTS, startForward, tcpPiko } from '../../support/piko/tcp.ts'
import { Wire } from '../../support/http/wire.ts'

/** The PROXY protocol: from load balancers in front of a node, and to services behind an agent. */

const ON = ['--proxy.proxy-protocol=true', '--proxy.trusted-proxies', '127.0.0.1']
const REQUEST = `GET / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`

/** A node with a service that responds with the address of the client. */
async function startNode(flags: readonly string[] = ON): Promise<RunningServer> {
  const node = await startServer(flags)
  const service = await HttpService.start((request, response) => {
    response.end(request.headers['x-forwarded-for'])
  })
  onTestFinished(async () => service.close())
  await startAgent(node.addresses.upstream, service)
  await node.log.logged('upstream connected')
  return node
}

function headerOf(host: string): Uint8Array {
  const destination = { host: '198.51.100.1', port: 443 }
  return encodeProxyHeader({ client: { host, port: 50_000 }, destination })
}

/** Sends the bytes and a request; resolves with the body of the response, or its status. */
async function ask({ proxy }: RunningServer['addresses'], first: Uint8Array): Promise<string> {
  const client = await dialPort(proxy)
  client.send(first)
  client.send(REQUEST)
  const { status, body } = await client.message()
  return status === 200 ? body.toString() : `${status}`
}

test.for(['send-proxy', 'send-proxy-v2', 'send-proxy-v2-ssl'])(
  "services see the client IP from HAProxy's %s, with and without TLS",
  async (option, { skip }) => {
    skipWithout('loopback range')
    const skipReason = whyNoProgram('haproxy')
    if (skipReason !== undefined) skip(skipReason)
    const { cert, key } = authority.issue()
    const secure = ['--proxy.tls.cert', cert, '--proxy.tls.key', key]
    for (const [flags, tls] of [[[]], [secure, { ca: authority.pem }]] as const) {
      const { addresses, log } = await startNode([...ON, ...flags])
      const server = `server piko 127.0.0.1:${addresses.proxy.port} ${option}`
      const front = await startHaproxy('', ['mode tcp', server])
      const { body } = await send(front, { localAddress: '127.0.0.2', tls })
      expect(body.toString()).toBe('127.0.0.2')
      const { request } = await log.entry('request', () => true)
      expect(request).toMatchObject({ client: '127.0.0.2' })
    }
  },
)

test("a PROXY header can arrive byte by byte, and PROXY UNKNOWN falls back to the balancer's address", async () => {
  const { addresses } = await startNode()
  const client = await dialPort(addresses.proxy)
  for (const byte of headerOf('192.0.2.1')) client.send(Uint8Array.of(byte))
  client.send(REQUEST)
  expect((await client.message()).body.toString()).toBe('192.0.2.1')
  expect(await ask(addresses, Buffer.from('PROXY UNKNOWN\r\n'))).toBe('127.0.0.1')
})

test('a connection from a trusted load balancer is closed if it has no PROXY header', async () => {
  const node = await startNode()
  const client = await dialPort(node.addresses.proxy)
  client.send(REQUEST)
  expect(await client.rest()).toBe('')
  await node.log.entry(
    'closed a connection that did not start with a PROXY header',
    (fields) => fields['client-ip'] === '127.0.0.1',
  )
  expect(await metricOf(node, 'piko_proxy_protocol_errors_total')).toBe(1)
})

test.each([
  [true, 'preserve_client_ip'],
  [false, 'set proxy.proxy_protocol'],
])(
  'with proxy_protocol=%s, an untrusted PROXY header gets a 400 and one warning',
  async (isOn, hint) => {
    const node = await startNode([
      `--proxy.proxy-protocol=${isOn}`,
      '--proxy.trusted-proxies=127.0.0.9',
    ])
    expect(await ask(node.addresses, Buffer.alloc(0))).toBe('127.0.0.1')
    expect(await ask(node.addresses, headerOf('192.0.2.1'))).toBe('400')
    expect(await ask(node.addresses, Buffer.from('PROXY UNKNOWN\r\n'))).toBe('400')
    const message = 'received a PROXY header from an untrusted address'
    await node.log.entry(message, (fields) => fields.hint.includes(hint))
    expect(node.log.count(message)).toBeLessThanOrEqual(WORKERS)
  },
)

const UNTRUSTED = ['--proxy.proxy-protocol=true', '--proxy.trusted-proxies', '127.0.0.9']

test.each([
  ['a v2 PROXY header', ON, headerOf('192.0.2.1'), 200],
  ['a PROXY header without a client', ON, UNKNOWN_CLIENT_HEADER, 200],
  ['a v1 PROXY header', ON, Buffer.from('PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n'), 200],
  ['no PROXY header', ON, Buffer.alloc(0), 200],
  ['a malformed PROXY header', ON, Buffer.from('PROXY TCP4 a b c d\r\n'), 400],
  ['an untrusted PROXY header', UNTRUSTED, headerOf('192.0.2.1'), 400],
  ['a PROXY header while it is disabled', ON.slice(1), headerOf('192.0.2.1'), 400],
])('the admin port handles a health check preceded by %s', async (_name, flags, first, status) => {
  const { addresses } = await startServer(flags)
  const client = await dialPort(addresses.admin)
  client.send(Buffer.concat([first, Buffer.from('GET /ready HTTP/1.0\r\n\r\n')]))
  expect(await client.rest()).toContain(`HTTP/1.1 ${status} `)
})

test('the admin port accepts an optional PROXY header before the TLS handshake', async () => {
  const { cert, key } = authority.issue({ names: [`DNS:${HOST}`] })
  const { addresses } = await startServer([...ON, '--admin.tls.cert', cert, '--admin.tls.key', key])
  for (const first of [headerOf('192.0.2.1'), Buffer.alloc(0)]) {
    const socket = connect(addresses.admin)
    await new Promise((resolve) => socket.write(first, resolve))
    const client = new Wire(connectTls({ socket, servername: HOST, ca: authority.pem }))
    client.send('GET /ready HTTP/1.0\r\n\r\n')
    expect(await client.rest()).toContain('HTTP/1.1 200 ')
  }
})

test('per-IP limits apply to the client in the PROXY header, not to the load balancer', async () => {
  const node = await startNode([...ON, '--proxy.limits.max-connections-per-address=1'])
  const first = await dialPort(node.addresses.proxy)
  first.send(headerOf('192.0.2.1'))
  first.send(REQUEST)
  await first.message()
  expect(await ask(node.addresses, headerOf('192.0.2.1'))).toBe('429')
  expect(await ask(node.addresses, headerOf('192.0.2.2'))).toBe('192.0.2.2')
})

/** Services behind an agent, which respond with the address and port of the client. */
const SERVICES = {
  haproxy: async (pem: string) => {
    const body = 'content-type text/plain lf-string "%[src] %[src_port]"'
    const lines = ['mode http', `http-request return status 200 ${body}`]
    return startHaproxy(`accept-proxy ssl crt ${pem}`, lines)
  },
  nginx: async (pem: string) =>
    startNginx('ssl proxy_protocol', [
      `ssl_certificate ${pem}; ssl_certificate_key ${pem};`,
      'location / { return 200 "$proxy_protocol_addr $proxy_protocol_port"; }',
    ]),
} as const

const PROXIED = ['--proxy-protocol', 'v2']
const authority = new TestCa()
const HOST = `${ENDPOINT}.piko.example.com`

/** A certificate and its key in one file. */
function pemFile(): string {
  const files = authority.issue({ names: [`DNS:${HOST}`] })
  const { cert, key } = readCertificate(files)
  writeFileSync(files.cert, `${cert}\n${key}`)
  return files.cert
}

describe.each(PLACEMENTS)('with client and upstream on %s', (placement) => {
  test.for(['haproxy', 'nginx'] as const)(
    "%s behind an agent gets the client's address through the PROXY protocol",
    async (program, { skip }) => {
      skipWithout('loopback range')
      const skipReason = whyNoProgram(program)
      if (skipReason !== undefined) skip(skipReason)
      const nodes = await startCluster(placement === 'one node' ? 1 : 2, {
        flags: ['--proxy.tls.passthrough=on'],
      })
      const [owner, edge] = [nodes[0], nodes.at(-1)] as [RunningServer, RunningServer]
      const service = await SERVICES[program](pemFile())
      const options = { protocol: 'tls', flags: PROXIED } as const
      await startTcpAgent(owner.addresses.upstream, service, options)
      await (edge === owner ? edge.log.logged('upstream connected') : waitForEndpoint(edge, 'n1'))
      const { port } = edge.addresses.proxy
      const raw = connect({ host: '127.0.0.1', port, localAddress: '127.0.0.2' })
      const client = new Wire(connectTls({ socket: raw, servername: HOST, ca: authority.pem }))
      client.send(`GET / HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`)
      const { body } = await client.message()
      expect(body.toString()).toBe(`127.0.0.2 ${raw.localPort}`)
    },
  )

  test('a TCP service gets the PROXY header before any client data, and HTTP requests get one without a client address', async () => {
    const { service, edge } = await tcpPiko(placement, PROXIED)
    const { address } = await startForward(edge.addresses.proxy)
    await dialPort(address)
    const peer = await service.connection()
    const header = readProxyHeader(await peer.bytes(28))
    expect(header).toMatchObject({ kind: 'header', client: { host: '127.0.0.1' } })
    const response = send(edge.addresses.proxy)
    const other = await service.connection()
    expect(await other.bytes(16)).toEqual(Buffer.from(UNKNOWN_CLIENT_HEADER))
    expect((await other.message()).start).toBe('GET / HTTP/1.1')
    other.send('HTTP/1.1 204 No Content\r\n\r\n')
    expect((await response).status).toBe(204)
  })
})
