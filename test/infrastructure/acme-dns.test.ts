import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, createServer, type AddressInfo } from 'node:net'
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { SecretText } from '#io/config/schema/secret-text.ts'
import { ClientTls } from '#io/net/tls/client-tls.ts'
import { readResponse, writeUint16s } from '#server/features/acme/dns/dns-message.ts'
import { createDnsSolver } from '#server/features/acme/dns/dns-solver.ts'
import { updateZone } from '#server/features/acme/dns/update-zone.ts'
import { AcmeClient } from '#server/features/acme/protocol/acme-client.ts'
import { generatePrivateKey } from '#server/features/acme/protocol/x509.ts'
import { describeError } from '#std/errors.ts'
import { startShared } from '../support/runner/clean-up.ts'
import { BIND_SKIP_REASON, KEY_ALGORITHMS, startNameServer } from '../support/tls/name-server.ts'
import type { NameServer } from '../support/tls/name-server.ts'
import { Pebble, PEBBLE_SKIP_REASON } from '../support/tls/pebble.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

const SKIP_REASON = PEBBLE_SKIP_REASON ?? BIND_SKIP_REASON
skipTestsIf(SKIP_REASON)

let bind: NameServer

beforeAll(async () => {
  if (SKIP_REASON !== undefined) return undefined
  return startShared(async () => void (bind = await startNameServer()))
})

const rfc2136 = (changes = {}) => ({
  server: { host: '127.0.0.1', port: bind.port },
  zone: '',
  keyName: 'HMAC-sha256.',
  keyAlgorithm: 'hmac-sha256',
  keySecret: new SecretText(bind.secret),
  ...changes,
})

/** Resolves with the description of the error, if there is one. */
const update = (changes: object, txt = {}) =>
  updateZone(
    rfc2136(changes),
    { action: 'present', name: 'a.example.test.', value: 'one', ...txt },
    new AbortController().signal,
  ).catch(describeError)

function order(pebble: Pebble, names: string[], config: object) {
  const tls = new ClientTls({ rootCas: readFileSync(pebble.directoryCa) })
  const client = new AcmeClient({
    directory: pebble.directory,
    tls,
    accountKey: generatePrivateKey(),
  })
  return client.order(names, createDnsSolver({ hook: '', target: '', delayMs: 0, ...config }))
}

const NAMES = ['*.example.test', 'example.test']

test('createDnsSolver: a hook validates a wildcard and its base domain, after the propagation delay', async () => {
  const pebble = await Pebble.start()
  const { chain } = await order(pebble, NAMES, { hook: pebble.hook, delayMs: 1_000 })
  expect(new X509Certificate(chain).checkHost('a.example.test')).toBe('*.example.test')
  const first = pebble.requests.findIndex(({ resource }) => resource === 'chalZ')
  expect(pebble.requests[first]!.timeMs - pebble.requests[first - 1]!.timeMs).toBeGreaterThan(990)
  const error = await order(pebble, NAMES, { hook: '/bin/false' }).catch(describeError)
  expect(error).toBe(
    'cannot publish the dns-01 challenge: the hook /bin/false failed with exit code 1',
  )
})

test('createDnsSolver: RFC 2136 updates validate a wildcard and its base domain, and the TXT records are removed', async () => {
  const pebble = await Pebble.start({ dnsServer: `127.0.0.1:${bind.port}` })
  const { chain } = await order(pebble, NAMES, { rfc2136: rfc2136() })
  expect(new X509Certificate(chain).checkHost('example.test')).toBe('example.test')
  expect(await bind.txt('_acme-challenge.example.test')).toEqual([])
})

test.each(KEY_ALGORITHMS)(
  'updateZone: adds and removes individual TXT values with a %s key',
  async (keyAlgorithm) => {
    const key = { keyName: keyAlgorithm, keyAlgorithm, zone: 'example.test' }
    const name = `${keyAlgorithm}.example.test.`
    for (const value of ['one', 'two', 'two'])
      expect(await update(key, { name, value })).toBeUndefined()
    expect(await bind.txt(name)).toEqual(['one', 'two'])
    expect(await update(key, { name, action: 'cleanup' })).toBeUndefined()
    expect(await bind.txt(name)).toEqual(['two'])
  },
)

test('updateZone: follows a CNAME into another zone', async () => {
  expect(await update({}, { name: '_acme-challenge.alias.fixed.test.' })).toBeUndefined()
  expect(await bind.txt('proof.example.test')).toEqual(['one'])
})

test.each([
  ['_acme-challenge.near', '_acme-challenge.near'],
  ['_acme-challenge.far', '_acme-challenge.far'],
  ['_acme-challenge.shop.far', '_acme-challenge.shop.far'],
  ['_acme-challenge.own.far', 'own'],
])(
  'updateZone: under a wildcard CNAME, the TXT record for %s is written at %s',
  async (from, to) => {
    const name = `${from}.example.test.`
    expect(await update({}, { name })).toBeUndefined()
    expect(await bind.txt(`${to}.example.test`)).toEqual(['one'])
    expect(await bind.txt('ns.example.test')).toEqual([])
    expect(await update({}, { name, action: 'cleanup' })).toBeUndefined()
  },
)

test('createDnsSolver: writes the TXT records at the configured target name', async () => {
  const pebble = await Pebble.start({ dnsServer: `127.0.0.1:${bind.port}` })
  // With a zone, Piko asks for no alias.
  const config = { rfc2136: rfc2136({ zone: 'example.test' }), target: 'Own.example.test' }
  const { chain } = await order(pebble, ['*.own.far.example.test'], config)
  expect(new X509Certificate(chain).checkHost('a.own.far.example.test')).toBeDefined()
})

test.each([
  [{ keySecret: new SecretText('d3Jvbmc=') }, {}, "secret does not match the server's (BADSIG)"],
  [{ keyName: 'other' }, {}, 'does not know this TSIG key name and algorithm (BADKEY)'],
  [{ keyName: 'a..b' }, {}, 'a..b is not a valid DNS name'],
  [{}, { name: 'a.fixed.test.' }, 'REFUSED for the zone fixed.test.'],
  [{}, { name: 'a.other.test.' }, 'no zone for a.other.test.'],
  [{ zone: 'example.test' }, { name: 'a.other.test.' }, 'NOTZONE'],
])(
  'updateZone: explains why an update was rejected, without leaking the secret (%#)',
  async (changes, txt, message) => {
    const error = await update(changes, txt)
    expect(error).toContain(message)
    expect(error).not.toContain(bind.secret)
  },
)

test('updateZone: reports clock skew as BADTIME', async () => {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 3_600_000 })
  onTestFinished(() => void vi.useRealTimers())
  expect(await update({})).toContain('BADTIME')
})

/** The settings for a relay to BIND that changes its responses. */
async function relayed(edit: (response: Buffer) => Buffer) {
  const relay = createServer((client) => {
    const server = connect(bind.port, '127.0.0.1')
    client.on('error', () => {}).pipe(server)
    server.once('data', (framed: Buffer) => {
      const response = edit(framed.subarray(2))
      client.end(Buffer.concat([writeUint16s(response.length), response]))
      server.destroy()
    })
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void relay.close())
  const { port } = relay.address() as AddressInfo
  return { server: { host: '127.0.0.1', port }, zone: 'example.test' }
}

test('updateZone: rejects replayed, tampered, unsigned and malformed responses', async () => {
  let first: Buffer | undefined
  const replaying = await relayed((response) => (first ??= response))
  expect(await update(replaying)).toBeUndefined()
  expect(await update(replaying, { value: 'two' })).toContain('invalid signature')
  const succeeding = await relayed((response) => response.fill(0, 3, 4))
  expect(await update(succeeding, { name: 'a.other.test.' })).toContain('invalid signature')
  const unsigned = await relayed((response) =>
    response.subarray(0, readResponse(response).records.at(-1)!.start).fill(0, 10, 12),
  )
  expect(await update(unsigned)).toContain('not signed')
  expect(await update(await relayed((it) => it.subarray(0, -1)))).toContain('malformed')
  const looping = await relayed((response) => response.fill(Buffer.of(0xc0, 12), 12, 14))
  expect(await update(looping)).toContain('malformed')
})
