import { createHash, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect as connectTcp, createServer } from 'node:net'
import { connect } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import {
  CERTIFICATE_RECORD,
  CHALLENGE_RECORD,
  getChallengeRecordKey,
} from '#server/features/acme/records.ts'
import { serverConfig } from '#server/settings.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { dialPort, startAgent, startServer } from '../../support/piko/piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** What the ports make of the records of certificates and challenges, whoever wrote them. */

const authority = new TestCa()
const NAME = 'shop.example.com'
const REDIRECT = '--proxy.redirect-addr=127.0.0.1:0'
const BALANCED = ['--proxy.proxy-protocol', '--proxy.trusted-proxies=127.0.0.1']
const PROXY_HEADER = 'PROXY TCP4 192.0.2.1 192.0.2.2 1000 443\r\n'
const HOUR_MS = 3_600_000

/** A node whose authority hangs up, so that only the test writes certificates. */
async function startNode(flags = []) {
  const silent = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  await once(silent, 'listening')
  onTestFinished(() => void silent.close())
  const directory = `https://127.0.0.1:${silent.address().port}/dir`
  const own = ['--proxy.tls.acme', `--state-dir=${makeStateDir()}`, `--acme.directory=${directory}`]
  const node = await startServer([...own, '--acme.email=ops@example.com', ...flags])
  const { records } = node.server.components
  return {
    ...node,
    records,
    store: async (name, notAfterMs = Date.now() + HOUR_MS) => {
      const { cert: chain, key } = readCertificate(authority.issue({ names: [`DNS:${name}`] }))
      await records.put(CERTIFICATE_RECORD, name, {
        chain,
        key,
        directory,
        notBeforeMs: 0,
        notAfterMs,
      })
      return new X509Certificate(chain).serialNumber
    },
  }
}

async function shake({ port }, options, header = '') {
  const socket = connectTcp(port, '127.0.0.1')
  onTestFinished(() => void socket.destroy())
  await new Promise((resolve) => socket.write(header, resolve))
  const secured = connect({ socket, rejectUnauthorized: false, ...options })
  await once(secured, 'secureConnect')
  return secured.on('error', () => {})
}

const serialAt = async (address, servername) =>
  (await shake(address, { servername })).getPeerX509Certificate().serialNumber

test.each(['TLSv1.2', 'TLSv1.3'])(
  '%s: the handshake fails with an alert while no certificate has been issued',
  async (maxVersion) => {
    const { addresses, log } = await startNode()
    for (const servername of [NAME, '']) {
      await expect(shake(addresses.proxy, { servername, maxVersion })).rejects.toThrow(
        'alert handshake failure',
      )
    }
    await log.logged('tls handshake failed', 2)
    expect(JSON.stringify(log.everything())).toContain(`no certificate for ${NAME} yet`)
    expect(JSON.stringify(log.everything())).toContain('the client names no host')
  },
)

test('an exact-name certificate is preferred over the wildcard until it expires, and a renewal is served immediately', async () => {
  const { addresses, store } = await startNode()
  const { proxy } = addresses
  const wildcard = await store('*.example.com')
  expect(await serialAt(proxy, NAME)).toBe(wildcard)
  expect(await store(NAME)).toBe(await serialAt(proxy, NAME))
  expect(await store(NAME)).toBe(await serialAt(proxy, NAME.toUpperCase()))
  await store(NAME, Date.now() - 1)
  expect(await serialAt(proxy, NAME)).toBe(wildcard)
  await expect(serialAt(proxy, `a.${NAME}`)).rejects.toThrow('alert handshake failure')
  expect((await send(proxy, { tls: { ca: authority.pem, servername: NAME } })).status).toBe(502)
})

test('an agent on the shared port logs that the node has no certificate yet, and connects once it has one', async () => {
  const key = makeSigningKey('HS256')
  const { addresses, log, store } = await startNode([
    '--upstream.share-proxy-port',
    '--upstream.public-url=https://127.0.0.1',
    `--upstream.auth.hmac-secret-key=${key.verifier}`,
  ])
  const flags = [
    ['--connect.url', `https://127.0.0.1:${addresses.proxy.port}`],
    ['--connect.token', await signToken(key)],
    ['--connect.tls.root-cas', authority.cert],
    ['--connect.tls.server-name', NAME],
  ].flat()
  const service = await HttpService.start((_request, response) => void response.end())
  const agent = await startAgent(addresses.proxy, service, { flags })
  await agent.log.mentions('no certificate for this name yet')
  expect(log.count('upstream connected')).toBe(0)
  await store(NAME)
  await log.logged('upstream connected')
})

test("without a TLS key file, nodes with the same cluster secret cannot resume each other's TLS sessions", async () => {
  const secret = `--cluster.secret=${'s'.repeat(32)}`
  const [one, other] = [await startNode([secret]), await startNode([secret])]
  await Promise.all([one.store(NAME), other.store(NAME)])
  const options = { servername: NAME, maxVersion: 'TLSv1.2' }
  const session = (await shake(one.addresses.proxy, options)).getSession()
  const resumes = async ({ addresses }) =>
    (await shake(addresses.proxy, { ...options, session })).isSessionReused()
  expect([await resumes(one), await resumes(other)]).toEqual([true, false])
})

test('certificate files take precedence over ACME certificates, and only ports with tls.acme serve ACME certificates', async () => {
  const { cert, key } = authority.issue({ names: ['DNS:*.example.com'] })
  const files = (port) => [`--${port}.tls.cert=${cert}`, `--${port}.tls.key=${key}`]
  const { addresses, store } = await startNode([...files('proxy'), ...files('upstream')])
  const ofFile = await serialAt(addresses.proxy, '')
  await store(NAME)
  expect(await serialAt(addresses.proxy, NAME)).toBe(ofFile)
  expect(await store('a.org')).toBe(await serialAt(addresses.proxy, 'a.org'))
  expect(await serialAt(addresses.upstream, 'a.org')).toBe(ofFile)
})

test('an expired certificate file triggers an ACME order, and the new certificate replaces it', async () => {
  const { cert, key } = authority.issue({ names: [`DNS:${NAME}`], expired: true })
  const files = [`--proxy.tls.cert=${cert}`, `--proxy.tls.key=${key}`]
  const { addresses, log, store } = await startNode([
    ...files,
    `--proxy.public-url=https://${NAME}`,
  ])
  await log.entry('ordering certificate', ({ name }) => name === NAME)
  expect(await serialAt(addresses.proxy, NAME)).toBe(await serialAt(addresses.proxy, ''))
  expect(await store(NAME)).toBe(await serialAt(addresses.proxy, NAME))
})

test.each([
  ['a plain port', [], ''],
  ['passthrough', ['--proxy.tls.passthrough=on'], ''],
  ['the PROXY protocol', BALANCED, PROXY_HEADER],
  ['client certificates', [`--proxy.tls.client-cas=${authority.cert}`], ''],
])(
  'the TLS-ALPN-01 challenge is answered alongside an existing certificate, and serves no ' +
    'request (%s)',
  async (_, flags, header) => {
    const { addresses, records, store } = await startNode(flags)
    const serial = await store(NAME)
    const key = getChallengeRecordKey('tls-alpn-01', NAME)
    const asAuthority = { servername: NAME, ALPNProtocols: ['acme-tls/1'] }
    for (const keyAuthorization of ['first.key', 'second.key']) {
      await records.put(CHALLENGE_RECORD, key, { name: NAME, keyAuthorization })
      const socket = await shake(addresses.proxy, asAuthority, header)
      expect(socket.alpnProtocol).toBe('acme-tls/1')
      const digest = createHash('sha256').update(keyAuthorization).digest()
      expect(socket.getPeerX509Certificate().raw.includes(digest)).toBe(true)
      const received = []
      socket.on('data', (bytes) => received.push(bytes)).write('GET / HTTP/1.1\r\nHost: a\r\n\r\n')
      await new Promise((resolve) => socket.once('close', resolve))
      expect(received).toEqual([])
    }
    const ordinary = { servername: NAME, ALPNProtocols: ['acme-tls/1', 'h2'] }
    const meanwhile = await shake(addresses.proxy, ordinary, header)
    expect(meanwhile.getPeerX509Certificate().serialNumber).toBe(serial)
    await records.delete(CHALLENGE_RECORD, key)
    await expect(shake(addresses.proxy, asAuthority, header)).rejects.toThrow('alert')
  },
)

test('client_cas is enforced with ACME certificates', async () => {
  const { addresses, store } = await startNode([`--proxy.tls.client-cas=${authority.cert}`])
  await store(NAME)
  const tls = { ca: authority.pem, servername: NAME }
  const ask = async (client) => send(addresses.proxy, { tls: { ...tls, ...client } })
  expect((await ask(readCertificate(authority.issue()))).status).toBe(502)
  for (const client of [{}, readCertificate(new TestCa('Other').issue())]) {
    await expect(ask(client)).rejects.toThrow(/certificate required|ECONNRESET|hang up/)
  }
})

test('the redirect port answers HTTP-01 challenges for the matching host, and redirects everything else to HTTPS', async () => {
  const url = '--proxy.public-url=https://*.example.com:8443'
  const { addresses, records } = await startNode([REDIRECT, url])
  await records.put(CHALLENGE_RECORD, getChallengeRecordKey('http-01', 't'), {
    name: NAME,
    keyAuthorization: 't.k',
  })
  const ask = async (host, path) => {
    const { status, headers, body } = await send(addresses.redirect, { path, headers: { host } })
    return `${status} ${headers.location ?? String(body).trim()}`
  }
  const path = '/.well-known/acme-challenge/t'
  expect(await ask(`${NAME}:80`, path)).toBe('200 t.k')
  expect(await ask('a.org', path)).toBe(`308 https://a.org:8443${path}`)
  expect(await ask(NAME, `${path}2`)).toBe(`308 https://${NAME}:8443${path}2`)
  expect(await ask('A.org:80', '//b.org/?c=d')).toBe('308 https://a.org:8443//b.org/?c=d')
  expect(await ask('[::1]:80', '/')).toBe('308 https://[::1]:8443/')
  for (const host of ['a.org@b.org', 'a.org/b', 'a.org:x', '*.org', 'a..org', '[a]', ':80']) {
    expect([host, (await ask(host, '/')).slice(0, 3)]).toEqual([host, '400'])
  }
})

test('the proxy port answers HTTP-01 challenges over TLS, using a placeholder certificate until it has a real one', async () => {
  const { addresses, records, store } = await startNode()
  const key = getChallengeRecordKey('http-01', 't')
  await records.put(CHALLENGE_RECORD, key, { name: NAME, keyAuthorization: 't.k' })
  const ask = async (host, token) => {
    const tls = { servername: NAME, rejectUnauthorized: false }
    const path = `/.well-known/acme-challenge/${token}`
    const { status, body } = await send(addresses.proxy, { tls, path, headers: { host } })
    return status === 200 ? String(body) : status
  }
  expect([await ask(NAME, 't'), await ask(NAME, 'u'), await ask('a.example.com', 't')]).toEqual([
    't.k',
    502,
    502,
  ])
  await expect(serialAt(addresses.proxy, 'a.example.com')).rejects.toThrow('handshake failure')
  await records.delete(CHALLENGE_RECORD, key)
  await expect(serialAt(addresses.proxy, NAME)).rejects.toThrow('handshake failure')
  await records.put(CHALLENGE_RECORD, key, { name: NAME, keyAuthorization: 't.k' })
  expect(await store(NAME)).toBe(await serialAt(addresses.proxy, NAME))
})

test('the redirect port supports the PROXY protocol and per-IP connection limits', async () => {
  const url = '--proxy.public-url=https://*.example.com'
  const limit = '--proxy.limits.max-connections-per-address=1'
  const { addresses } = await startNode([REDIRECT, url, limit, ...BALANCED])
  const ask = async () => {
    const wire = await dialPort(addresses.redirect)
    wire.send(`${PROXY_HEADER}GET /a HTTP/1.1\r\nHost: ${NAME}\r\n\r\n`)
    return (await wire.message()).status
  }
  expect(await ask()).toBe(308)
  await eventually(async () => expect(await ask()).toBe(429))
})

test('the redirect port cannot use the same address as another port of the node', () => {
  const argv = ['--proxy.redirect-addr=:8000']
  expect(() => loadConfig(serverConfig, { argv })).toThrow('cannot both listen on port 8000')
})
