import { get } from 'node:http'
import { expect, test } from 'vitest'
import { loadValue } from '#io/config/read/load-config.ts'
import { HostAllowList } from '#io/net/http/host-allow-list.ts'
import { serverConfig } from '#server/settings.ts'
import { formatHostPort } from '#std/host-port.ts'
import { bodyOf, responseTo } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startAgent, startServer } from '../../support/piko/piko.ts'
import { cleanUp } from '../../support/runner/clean-up.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { tryAccess } from '../../support/auth/try-access.ts'

/** A name means the same however an operator writes it, and however a client sends it. */

const SPELLINGS = [
  ['acme.example.com', 'shop.acme.example.com.'],
  ['acme.example.com', 'shop.ACME.example.com.:8000'],
  ['Acme.Example.com.', 'shop.acme.example.com'],
  ['.acme.example.com', 'shop.acme.example.com'],
  ['*.acme.example.com', 'shop.acme.example.com'],
  ['Bücher.example', 'shop.xn--bcher-kva.example'],
  ['*.bücher.example.', 'shop.XN--BCHER-KVA.example.'],
] as const

const MALFORMED = [
  'https://acme.example.com',
  'acme.example.com:443',
  'acme.example.com/',
  'bücher.example/x',
  'acme example.com',
  'a.*.example.com',
  '*.*.example.com',
  '*',
]

const key = makeSigningKey('HS256')
const auth = { hmac_secret_key: key.verifier }

test('every valid spelling of a tenant domain routes to the tenant, and malformed domains are rejected', async () => {
  const { addresses } = await startServer()
  const put = async (domains: readonly string[]) =>
    fetch(`http://${formatHostPort(addresses.admin)}/api/v1/tenants/acme.example.com`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ auth, domains }),
    })
  await put([])
  const token = await signToken(key, {})
  for (const [text, flags] of [
    ['outside', []],
    ['tenant', ['--connect.tenant-id=acme.example.com', `--connect.token=${token}`]],
  ] as const) {
    const service = await HttpService.start((_, response) => void response.end(text))
    cleanUp(async () => service.close())
    await startAgent(addresses.upstream, service, { endpointId: 'shop', flags })
  }
  for (const [domain, host] of SPELLINGS) {
    const { status } = await put([domain])
    const response = await responseTo(get({ ...addresses.proxy, headers: { host }, agent: false }))
    const body = String(await bodyOf(response))
    expect([domain, host, status, body]).toEqual([domain, host, 200, 'tenant'])
  }
  for (const domain of MALFORMED) {
    const response = await put([domain])
    expect([domain, response.status]).toEqual([domain, 400])
    expect(await response.text()).toContain('without scheme, port and path')
  }
})

const withTenants =
  (...tenants: [id: string, domain: string][]) =>
  () =>
    loadValue(serverConfig, {
      upstream: { tenants: tenants.map(([id, domain]) => ({ id, auth, domains: [domain] })) },
    })

test('the config file rejects malformed tenant domains, and the same domain spelled two ways', () => {
  for (const domain of MALFORMED) expect(withTenants(['a', domain])).toThrow('is not a host name')
  expect(withTenants(['a', 'bücher.example'], ['b', '*.xn--bcher-kva.example.'])).toThrow('twice')
  expect(withTenants(['acme.example.com', 'acme.example.com'])).not.toThrow()
})

test.each(SPELLINGS)(
  'a host allowlist for subdomains of %s accepts the host %s',
  (domain, host) => {
    const names = new HostAllowList([`.${domain.replace(/^\*?\./, '')}`])
    expect([names.includes(host), names.includes('shop.other.example')]).toEqual([true, false])
  },
)

test('an allowed origin written in Unicode matches its Punycode form', async () => {
  const flags = ['--upstream.allowed-origins=https://Bücher.example']
  const { addresses } = await startServer(flags)
  const statusFor = async (origin: string) => {
    const listener = { path: '/piko/v1/upstream/shop', upgrade: true, fields: { origin } }
    return (await tryAccess(addresses.upstream, listener)).status
  }
  expect(await statusFor('https://xn--bcher-kva.example')).toBe(101)
  expect(await statusFor('https://other.example')).toBe(403)
})
