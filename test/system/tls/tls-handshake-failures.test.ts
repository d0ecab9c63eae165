import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { describe, expect, onTestFinished, test } from 'vitest'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { startMember } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { pikoWithHttpService, startAgent, startServer } from '../../support/piko/piko.ts'
import type { RunningServer } from '../../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { TlsSetup } from '../../support/tls/tls-setup.ts'

/** Clients that are set up wrong, and what both sides hear of it. */

const setup = new TlsSetup('mTLS')
const PORTS = ['proxy', 'upstream', 'admin'] as const

/** The log entry of a port that refused a client. */
async function refusal({ log }: RunningServer, port: string) {
  return log.entry('tls handshake failed', (fields) => fields['port'] === port)
}

describe.each(PORTS)('mTLS on the %s port', (port) => {
  test('a plain HTTP request gets a 400 that says to use HTTPS', async () => {
    const node = await startServer(setup.serverFlags)
    const answer = await send(node.addresses[port])
    expect(answer.status).toBe(400)
    expect(answer.body.toString()).toBe('{"error":"this port speaks TLS: use https"}')
    expect(await refusal(node, port)).toEqual({
      port,
      'client-ip': '127.0.0.1',
      reason: 'the client does not speak TLS',
    })
  })

  test('a client without a certificate is rejected, and the reason is logged', async () => {
    const node = await startServer(setup.serverFlags)
    const tls = { ca: setup.authority.pem }
    await expect(send(node.addresses[port], { tls })).rejects.toThrow(/certificate required/)
    expect(await refusal(node, port)).toMatchObject({ reason: 'no client certificate' })
  })

  test.each([
    ['expired', setup.authority.issue({ expired: true }), 'CERT_HAS_EXPIRED'],
    ['from an unknown CA', new TestCa('Other CA').issue(), 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY'],
  ])(
    'a client certificate that is %s is rejected, and the reason is logged',
    async (_name, files, reason) => {
      const node = await startServer(setup.serverFlags)
      const tls = { ca: setup.authority.pem, ...readCertificate(files) }
      await expect(send(node.addresses[port], { tls })).rejects.toThrow(/hang up|ECONNRESET/)
      expect(await refusal(node, port)).toMatchObject({ reason: `client certificate: ${reason}` })
    },
  )

  test('TLS versions below 1.2 are rejected', async () => {
    const node = await startServer(setup.serverFlags)
    const to = node.addresses[port]
    const { connectOptions: tls } = setup
    const old = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'ALL:@SECLEVEL=0' } as const
    await expect(send(to, { tls: { ...tls, ...old } })).rejects.toThrow(/protocol version/)
  })
})

test.each(['upstream', 'admin'] as const)(
  'a client that offers only h2 in ALPN is rejected on the %s port',
  async (port) => {
    const node = await startServer(setup.serverFlags)
    const tls = { ...setup.connectOptions, ALPNProtocols: ['h2'] }
    await expect(send(node.addresses[port], { tls })).rejects.toThrow(/no application protocol/)
  },
)

test('an agent with an http URL logs that the port requires TLS', async () => {
  const node = await startServer(setup.serverFlags)
  const { log } = await startAgent(node.addresses.upstream, { port: 1 })
  const { reason } = await log.entry('refused by the server; giving up', () => true)
  expect(reason).toBe('400: this port speaks TLS: use https')
})

test('an agent with an https URL logs that the port does not speak TLS', async () => {
  const node = await startServer()
  const { upstream } = node.addresses
  const flags = setup.connectFlags(upstream)
  const { log } = await startAgent(upstream, { port: 1 }, { flags })
  const { reason } = await log.entry('disconnected', () => true)
  expect(reason).toMatch(/it does not speak TLS; a URL that begins with http:\/\/ reaches it/)
})

test('forwarding to an admin port with an untrusted certificate returns 502, and logs the reason', async () => {
  const strict = setup.serverFlags.filter((flag) => !flag.startsWith('--admin.tls.client.'))
  const first = await startMember('n1', setup.serverFlags)
  const join = ['--cluster.join', `127.0.0.1:${first.addresses.gossip.port}`]
  const second = await startMember('n2', [...strict, ...join])
  await second.log.logged('node advertised an address', 2)
  const options = { path: '/status/upstream/endpoints?forward=n1', tls: setup.connectOptions }
  const answer = await send(second.addresses.admin, options)
  expect(answer.status).toBe(502)
  const failure = "failed to forward a request to another node's admin port"
  expect(await second.log.entry(failure, () => true)).toMatchObject({
    reason: expect.stringMatching(/signed by an authority that is not trusted here/) as string,
  })
})

test("metrics report failed TLS handshakes and the certificate's expiry time", async () => {
  const { piko } = await pikoWithHttpService((_request, response) => void response.end(), {
    serverFlags: [`--proxy.tls.cert=${setup.server.cert}`, `--proxy.tls.key=${setup.server.key}`],
  })
  await send(piko.proxy)
  await refusal(piko.node, 'proxy')
  expect(await piko.metric('piko_tls_handshake_failures_total{port="proxy"}')).toBe(1)
  const ends = await piko.metric('piko_tls_certificate_expiry_timestamp_seconds{port="proxy"}')
  const days = (ends - Date.now() / 1000) / 86_400
  expect(days).toBeGreaterThan(1)
  expect(days).toBeLessThan(2.1)
})

test('an agent reaches an HTTPS service only if its certificate verifies or verification is disabled', async () => {
  const asked: (string | undefined)[] = []
  const server = createHttpsServer(readCertificate(setup.server), (request, response) => {
    asked.push(request.url)
    response.end('hi')
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  const node = await startServer()
  const connect = `--connect.url=http://127.0.0.1:${node.addresses.upstream.port}`
  const agent = (endpointId: string, ...flags: readonly string[]) => {
    const command = [BUNDLE, 'agent', 'http', endpointId, `https://127.0.0.1:${port}`]
    return new RunningProgram([...command, connect, ...flags])
  }
  agent('wary')
  agent('trusting', `--tls.root-cas=${setup.authority.cert}`)
  agent('careless', '--tls.insecure-skip-verify')
  agent('particular', `--tls.root-cas=${setup.authority.cert}`, '--tls.server-name=other.example')
  await node.log.logged('upstream connected', 4)
  const statusOf = async (endpointId: string) => {
    const headers = { 'x-piko-endpoint': endpointId }
    return (await send(node.addresses.proxy, { headers, path: `/${endpointId}` })).status
  }
  expect(await statusOf('wary')).toBe(502)
  expect(await statusOf('trusting')).toBe(200)
  expect(await statusOf('careless')).toBe(200)
  expect(await statusOf('particular')).toBe(502)
  expect(asked).toEqual(['/trusting', '/careless'])
})
