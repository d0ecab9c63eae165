import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createSecureContext, createServer as createTlsServer } from 'node:tls'
import { beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { SecretText } from '#io/config/schema/secret-text.ts'
import { ClientTls } from '#io/net/tls/client-tls.ts'
import { AcmeClient } from '#server/features/acme/protocol/acme-client.ts'
import type { PlacedOrder } from '#server/features/acme/protocol/acme-client.ts'
import type { ChallengeSolver } from '#server/features/acme/protocol/challenge-solver.ts'
import { getRootNames } from '#server/features/acme/protocol/issued-certificate.ts'
import { createAlpnCertificate, generatePrivateKey } from '#server/features/acme/protocol/x509.ts'
import { describeError } from '#std/errors.ts'
import { readCertificate, TestCa } from '../support/tls/certificates.ts'
import { cleanUp, startShared } from '../support/runner/clean-up.ts'
import { Pebble, PEBBLE_SKIP_REASON, problem } from '../support/tls/pebble.ts'
import type { CaResponse } from '../support/tls/pebble.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(PEBBLE_SKIP_REASON)

let pebble: Pebble
const published = new Map<string, string>()

const http: ChallengeSolver = {
  type: 'http-01',
  present: async ({ token, keyAuthorization }) => void published.set(token, keyAuthorization),
  cleanUp: async ({ token }) => void published.delete(token),
}

beforeAll(async () => {
  if (PEBBLE_SKIP_REASON !== undefined) return undefined
  return startShared(async () => {
    // Ten refusals in a row end a request: 1 in 10 million.
    pebble = await Pebble.start({ badNoncePercent: 20, reusesAuthorizations: true })
    const server = createServer(({ url }, response) => {
      response.end(published.get(url!.replace('/.well-known/acme-challenge/', '')))
    })
    await once(server.listen(pebble.httpPort, '127.0.0.1'), 'listening')
    cleanUp(async () => server.close().closeAllConnections())
  })
})

beforeEach(() => {
  pebble.intercept = undefined
  pebble.requests.length = 0
  published.clear()
})

function newClient(options = {}, authority = pebble): AcmeClient {
  const tls = new ClientTls({ rootCas: readFileSync(authority.directoryCa) })
  const { directory } = authority
  const account = { accountKey: generatePrivateKey(), email: 'ops@example.com' }
  return new AcmeClient({ directory, tls, ...account, ...options })
}

const requestsTo = (name: string) => pebble.requests.filter(({ resource }) => resource === name)

/** Changes Pebble's successful responses for one kind of resource. */
function change(name: string, edit: (response: CaResponse) => Partial<CaResponse>) {
  pebble.intercept = async ({ resource }, pass) => {
    const response = await pass()
    return resource === name && response.status < 300
      ? { ...response, ...edit(response) }
      : response
  }
}

const replacing = (from: string | RegExp, to: string) => (response: CaResponse) => ({
  body: String(response.body).replace(from, to),
})

test('AcmeClient: obtains a certificate with HTTP-01, even for a name longer than 64 bytes', async () => {
  const names = [`${'a'.repeat(60)}.long.test`, 'short.test']
  const issued = await newClient().order(names, http)
  const certificate = new X509Certificate(issued.chain)
  expect(names.map((name) => certificate.checkHost(name))).toEqual(names)
  expect(Math.round((issued.notAfterMs - issued.notBeforeMs) / 86_400_000)).toBe(90)
  expect(published.size).toBe(0)
})

test('AcmeClient: obtains a certificate with TLS-ALPN-01', async () => {
  const server = createTlsServer({ ALPNProtocols: ['acme-tls/1'] }, (socket) => {
    socket.on('error', () => {}).end()
  })
  await once(server.listen(pebble.tlsPort, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const issued = await newClient().order(['alpn.test'], {
    type: 'tls-alpn-01',
    present: async ({ name, keyAuthorization }) =>
      server.addContext(name, createSecureContext(createAlpnCertificate(name, keyAuthorization))),
    cleanUp: async () => {},
  })
  expect(new X509Certificate(issued.chain).subjectAltName).toBe('DNS:alpn.test')
})

test('AcmeClient: only the first renewal sets `replaces`, and renewals reuse the authorization', async () => {
  const client = newClient()
  const { chain } = await client.order(['renew.test'], http)
  const none = { ...http, present: () => Promise.reject(new Error('not needed')) }
  await client.order(['renew.test'], none, { replaces: chain })
  await client.order(['renew.test'], none, { replaces: chain })
  await newClient().order(['renew.test'], http, { replaces: chain })
  const orders = pebble.orders.filter(({ names }) => names.includes('renew.test'))
  expect(orders.map(({ replaces }) => replaces !== undefined)).toEqual([false, true, false, false])
})

test('AcmeClient: reads the ARI renewal window, and rejects an empty one', async () => {
  const client = newClient()
  const { chain } = await client.order(['ari.test'], http)
  await pebble.setRenewalWindow(chain, new Date(1_000), new Date(2_000))
  const info = { startMs: 1_000, endMs: 2_000, retryAfterMs: 6 * 3_600_000 }
  expect(await client.fetchRenewalInfo(chain)).toEqual(info)
  for (const [sent, shown] of [
    ['https://ca.test/why', 'https://ca.test/why'],
    ['data:text/html,why', undefined],
    [7, undefined],
  ]) {
    const suggestedWindow = { start: new Date(1_000), end: new Date(2_000) }
    const body = JSON.stringify({ suggestedWindow, explanationURL: sent })
    pebble.intercept = () => ({ status: 200, body })
    expect(await client.fetchRenewalInfo(chain)).toEqual({ ...info, explanationUrl: shown })
  }
  pebble.intercept = undefined
  await pebble.setRenewalWindow(chain, new Date(1_000), new Date(1_000))
  await expect(client.fetchRenewalInfo(chain)).rejects.toMatchObject({ code: 'response' })
  change('dir', replacing('"renewalInfo"', '"other"'))
  expect(await newClient().fetchRenewalInfo(chain)).toBeUndefined()
})

test.each(['authZ', 'chalZ', 'my-order', 'finalize-order', 'certZ'])(
  'AcmeClient: a new client resumes an order that was interrupted after the %s request',
  async (step) => {
    const names = [`${step.toLowerCase()}.resume.test`]
    const accountKey = generatePrivateKey()
    const stop = new AbortController()
    pebble.intercept = async ({ resource }, pass) => {
      const response = await pass()
      if (resource === step && response.status === 200) stop.abort(new Error('stopped'))
      return response
    }
    let resume: PlacedOrder | undefined
    const options = { signal: stop.signal, onPlaced: (it: PlacedOrder) => void (resume = it) }
    await expect(newClient({ accountKey }).order(names, http, options)).rejects.toThrow('stopped')
    const issued = await newClient({ accountKey }).order(names, http, { resume })
    expect(issued.key).toBe(resume?.key)
    expect(pebble.orderCount(names[0])).toBe(1)
  },
)

test('AcmeClient: reports why a challenge failed, and places a new order instead of resuming the failed one', async () => {
  const client = newClient()
  let resume: PlacedOrder | undefined
  const wrong = { ...http, present: (it, signal) => http.present({ ...it, token: 'x' }, signal) }
  const failed = client.order(['wrong.test'], wrong, { onPlaced: (it) => void (resume = it) })
  await expect(failed).rejects.toMatchObject({
    code: 'validation',
    type: 'unauthorized',
    message: expect.stringMatching(/could not validate wrong.test: unauthorized: .*did not match/),
  })
  await client.order(['wrong.test'], http, { resume })
  await client.order(['wrong.test'], http, { resume: { ...resume!, url: `${resume!.url}x` } })
  expect(pebble.orderCount('wrong.test')).toBe(3)
})

test('AcmeClient: reports a rate limit with its Retry-After, and does not retry', async () => {
  const client = newClient()
  const { chain } = await client.order(['limit.test'], http)
  const detail = `too\n\u001B[1m many${'!'.repeat(9_999)}`
  pebble.intercept = () => problem(429, { type: 'rateLimited', detail, retryAfter: '3600' })
  pebble.requests.length = 0
  await expect(client.order(['limit.test'], http, { replaces: chain })).rejects.toMatchObject({
    type: 'rateLimited',
    detail: expect.stringMatching(/^too \[1m many!{788}$/),
    retryAfterMs: 3_600_000,
  })
  expect(pebble.requests).toHaveLength(1)
})

test('AcmeClient: polling honours Retry-After', async () => {
  change('chalZ', ({ headers }) => ({ headers: { ...headers, 'retry-after': '1' } }))
  await newClient().order(['patient.test'], http)
  const waitedMs = requestsTo('authZ').at(-1)!.timeMs - requestsTo('chalZ').at(-1)!.timeMs
  expect(waitedMs).toBeGreaterThan(990)
})

const stuck =
  (status: string, facts = {}) =>
  (response: CaResponse) => {
    const resource = JSON.parse(String(response.body))
    const challenges = resource.challenges?.map((each) => ({ ...each, ...facts }))
    return { body: JSON.stringify({ ...resource, status, challenges }) }
  }

test.each([
  [
    'authZ',
    stuck('pending'),
    100,
    'undecided',
    'waiting for the CA to validate the http-01 challenge',
  ],
  ['authZ', stuck('pending', { error: { detail: 'no route' } }), 20, 'validation', 'no route'],
  ['finalize-order', stuck('processing'), 100, 'timeout', 'still processing'],
])(
  'AcmeClient: gives up on an order that is stuck after the %s request (%#)',
  async (step, edit, seconds, code, text) => {
    const now = performance.now.bind(performance)
    let aheadMs = 0
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + aheadMs)
    onTestFinished(() => clock.mockRestore())
    // Each response from this step on takes so many seconds.
    pebble.intercept = async ({ resource }, pass) => {
      const response = await pass()
      const isStuck = resource === step || (aheadMs > 0 && resource === 'my-order')
      if (!isStuck || response.status !== 200) return response
      aheadMs += seconds * 1_000
      return { ...response, ...edit(response) }
    }
    const failure = { code, message: expect.stringContaining(text), retryAfterMs: 0 }
    await expect(newClient().order(['stuck.test'], http)).rejects.toMatchObject(failure)
    expect(aheadMs).toBeLessThanOrEqual(5 * seconds * 1_000)
  },
)

test('AcmeClient: downloads the certificate of a valid order even after the order has expired', async () => {
  const client = newClient()
  let resume: PlacedOrder | undefined
  const { chain } = await client.order(['late.test'], http, {
    onPlaced: (it) => void (resume = it),
  })
  change('my-order', replacing(/"expires": "\d+/, '"expires": "2001'))
  const again = await client.order(['late.test'], http, { resume, onlyIfFinalized: true })
  expect(again.chain).toBe(chain)
})

test.each([
  ['the account that ordered it', true, 4, [200]],
  ['its private key, on key compromise', true, 1, [200]],
  ['its private key, from another account', false, 4, [403, 200]],
  ['its private key, without an account', undefined, 0, [200]],
])('AcmeClient: revokes a certificate using %s', async (_, isOwner, reason, statuses) => {
  const { signal } = new AbortController()
  const owner = newClient()
  const { chain, key } = await owner.order(['revoked.test'], http)
  await expect(newClient().revoke(chain, generatePrivateKey(), 1, signal)).rejects.toThrow(
    'unauthorized',
  )
  const client = isOwner ? owner : newClient()
  if (isOwner === false) await client.registerAccount(signal)
  const seen = []
  pebble.intercept = async ({ resource }, pass) => {
    const response = await pass()
    const isCounted = resource === 'revoke-cert' && !String(response.body).includes('badNonce')
    if (isCounted) seen.push(response.status)
    return response
  }
  pebble.requests.length = 0
  // The account needs no key of the certificate.
  await client.revoke(chain, isOwner && reason === 4 ? '' : key, reason, signal)
  expect(seen).toEqual(statuses)
  expect(requestsTo('revoke-cert').at(-1)!.payload!['reason']).toBe(reason || undefined)
  expect((await client.fetchRenewalInfo(chain))!.endMs).toBeLessThan(Date.now())
  await client.revoke(chain, key, reason, signal)
  expect(requestsTo('sign-me-up').filter(({ payload }) => !payload!['onlyReturnExisting'])).toEqual(
    [],
  )
})

test('AcmeClient: orders only a profile that the CA offers, and selects the preferred chain', async () => {
  const options = { httpPort: pebble.httpPort, profiles: { week: 7 * 86_400 }, alternateRoots: 2 }
  const rich = await Pebble.start({ ...options, reusesAuthorizations: true })
  const client = newClient({}, rich)
  const order = (wishes: object) => client.order(['wish.test'], http, wishes)
  await expect(order({ profile: 'month' })).rejects.toThrow(
    'does not offer the profile month; available profiles: default, week',
  )
  const [[usual], [preferredChain]] = [getRootNames(rich.rootPem), getRootNames(await rich.root(2))]
  expect(preferredChain).not.toBe(usual)
  const issued = await order({ profile: 'week', preferredChain })
  expect(rich.requests.findLast(({ resource }) => resource === 'order-plz')!.payload).toMatchObject(
    { profile: 'week' },
  )
  expect(Math.round((issued.notAfterMs - issued.notBeforeMs) / 86_400_000)).toBe(7)
  expect(getRootNames(issued.chain)).toEqual([preferredChain])
  rich.intercept = ({ path }, pass) => (path.endsWith('/alternate/2') ? 'drop' : pass())
  expect(getRootNames((await order({ preferredChain })).chain)).toEqual([usual])
})

test('AcmeClient: the error for new terms of service includes the URL to visit', async () => {
  const type = 'urn:ietf:params:acme:error:userActionRequired'
  const body = JSON.stringify({ type, detail: 'new terms', instance: 'https://ca.test/agree' })
  pebble.intercept = ({ resource }, pass) =>
    resource === 'order-plz' ? { status: 403, body } : pass()
  await expect(newClient().order(['terms.test'], http)).rejects.toThrow(
    'new terms; visit https://ca.test/agree',
  )
})

test('AcmeClient: gives up after ten badNonce errors', async () => {
  pebble.intercept = ({ resource }, pass) =>
    resource === 'sign-me-up' ? problem(400, { type: 'badNonce', detail: 'no' }) : pass()
  await expect(newClient().order(['nonce.test'], http)).rejects.toMatchObject({ type: 'badNonce' })
  expect(requestsTo('sign-me-up')).toHaveLength(10)
})

const other = readCertificate(new TestCa().issue({ names: ['DNS:bad.test'] }))

test.each([
  ['dir', replacing(/https:/g, 'http:'), 'a URL that is not https'],
  ['dir', () => ({ body: '<html>' }), 'no valid directory'],
  ['dir', () => ({ body: ' '.repeat(256 * 1_024 + 1) }), 'too large'],
  ['dir', () => ({ status: 302 }), 'responded with 302'],
  ['order-plz', () => ({ headers: {} }), 'no valid order URL'],
  ['authZ', replacing('bad.test', 'other.test'), 'no valid identifier in the authorization'],
  ['authZ', replacing(/"token": "/g, '"token": "../'), 'no valid token'],
  ['authZ', replacing('http-01', 'http-02'), 'offers no http-01 challenge for bad.test'],
  ['certZ', () => ({ body: other.cert }), 'does not match the private key'],
  [
    'certZ',
    ({ body }) => ({ body: `${String(body)}${other.key}` }),
    'a PEM block that is not a certificate',
  ],
])(
  'AcmeClient: rejects an invalid response to the %s request (%#)',
  async (resource, edit, message) => {
    change(resource, edit)
    const error = await newClient().order(['bad.test'], http).catch(describeError)
    expect(error).toContain(message)
  },
)

test('AcmeClient: reports a CA that is unreachable or has an untrusted certificate', async () => {
  const untrusting = newClient({ tls: new ClientTls({ rootCas: pebble.rootPem }) })
  const failure = { code: 'network', message: expect.stringContaining('certificate') }
  await expect(untrusting.order(['down.test'], http)).rejects.toMatchObject(failure)
  pebble.intercept = () => 'drop'
  await expect(newClient().order(['down.test'], http)).rejects.toThrow('no answer from https://')
})

test('AcmeClient: external account binding needs the right HMAC key, and only at registration', async () => {
  const strict = await Pebble.start({ requiresBinding: true, httpPort: pebble.httpPort })
  const order = (options: object) => newClient(options, strict).order(['bound.test'], http)
  const bound = (key: string) => ({ keyId: strict.binding.keyId, hmacKey: new SecretText(key) })
  await expect(order({})).rejects.toMatchObject({ type: 'externalAccountRequired' })
  await expect(order({ binding: bound('A'.repeat(43)) })).rejects.toMatchObject({ code: 'refused' })
  const accountKey = generatePrivateKey()
  await order({ accountKey, binding: bound(strict.binding.hmacKey) })
  await order({ accountKey })
  expect(strict.orderCount()).toBe(2)
})
