import type { RequestListener } from 'node:http'
import { expect, onTestFinished, test, vi } from 'vitest'
import { startConnectProxy } from '#test/support/http/connect-proxy.ts'
import { KeyServer } from '#test/support/auth/key-server.ts'
import {
  makeSigningKey,
  publicJwk,
  type SigningKey,
  signToken,
} from '#test/support/auth/token-keys.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { JwksKeys, type JwksOptions } from './jwks-keys.ts'
import { JwtVerifier } from '../tokens/jwt-verifier.ts'

const first = makeSigningKey('ES256')
const second = makeSigningKey('ES384')

async function verifierAt(server: KeyServer, options: Partial<JwksOptions> = {}) {
  const logger = new RecordingLogger()
  const loads: boolean[] = []
  const keySource = new JwksKeys({
    url: server.url,
    cacheTtlMs: 3_600_000,
    timeoutMs: 5_000,
    refreshIntervalMs: 0,
    logger,
    onLoad: (isGood) => loads.push(isGood),
    ...options,
  })
  onTestFinished(() => keySource.close())
  await keySource.start()
  const verifier = new JwtVerifier({
    keySource,
    audience: '',
    issuer: '',
    requireEndpoints: false,
    logger,
    onVerified: () => {},
  })
  const outcome = async (key: SigningKey, kid?: string, sub = '', address = 'a') => {
    const verdict = await verifier.verify(await signToken(key, { sub }, kid), address)
    return 'refused' in verdict ? verdict.refused : 'in'
  }
  const reasons = () => logger.entries.map(({ fields }) => fields['reason']).filter(Boolean)
  const warnings = () => logger.entries.map(({ fields }) => fields['skipped']).filter(Boolean)
  return { keys: keySource, outcome, loads, reasons, warnings }
}

test('a token is verified with the key matching its kid, or with any key if it has no kid', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first, b: second })
  const { outcome } = await verifierAt(server)
  expect(await outcome(first, 'a')).toBe('in')
  expect(await outcome(second, 'b')).toBe('in')
  expect(await outcome(second)).toBe('in')
  expect(await outcome(first, 'b')).toBe('invalid-token')
  expect(await outcome(makeSigningKey('ES256'), 'a')).toBe('invalid-token')
})

test('after key rotation, the new key is accepted immediately and the old one is rejected', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const { outcome } = await verifierAt(server)
  expect(await outcome(first, 'a')).toBe('in')
  server.serve({ b: second })
  expect(await outcome(second, 'b')).toBe('in')
  expect(server.asked).toBe(2)
  // The cached token is verified again: the cache does not hold it any more.
  expect(await outcome(first, 'a')).toBe('invalid-token')
})

test('refreshes triggered by unknown key ids are rate limited', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const { outcome } = await verifierAt(server, { refreshIntervalMs: 3_600_000 })
  expect(await outcome(second, 'b')).toBe('invalid-token')
  const wrong = ['c', 'd', 'e'].map(async (kid) => outcome(second, kid, kid))
  expect(new Set(await Promise.all(wrong))).toEqual(new Set(['unknown-key']))
  // Retrying cannot help an invalid token whose key is known.
  expect(await outcome(second, 'a')).toBe('invalid-token')
  expect(server.asked).toBe(2)
})

test('when the JWKS server fails, cached keys are kept and tokens with an unknown key ID get a retryable error', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const { outcome, reasons } = await verifierAt(server)
  server.say('', 503)
  expect(await outcome(second, 'b')).toBe('unavailable')
  expect(await outcome(first, 'a')).toBe('in')
  expect(reasons()).toEqual(['the server responded with status 503'])
})

test('token verification fails with a retryable error until the key set has loaded once', async () => {
  const server = await KeyServer.start()
  server.say('', 500)
  const { outcome } = await verifierAt(server)
  expect(await outcome(first, 'a')).toBe('unavailable')
  server.serve({ a: first })
  expect(await outcome(first, 'a')).toBe('in')
})

test('a key set is refreshed in the background before its cache TTL expires', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const { loads } = await verifierAt(server, { cacheTtlMs: 20 })
  await expect.poll(() => loads.length).toBeGreaterThan(3)
  expect(loads).not.toContain(false)
})

test('a failed key set fetch is retried until it succeeds', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const { loads } = await verifierAt(server, { cacheTtlMs: 20 })
  server.say('', 500)
  await expect.poll(() => loads.filter((isGood) => !isGood).length).toBeGreaterThan(2)
  server.serve({ a: first })
  const before = loads.length
  await expect.poll(() => loads.slice(before).includes(true)).toBe(true)
})

const rsa1024 = { kty: 'RSA', e: 'AQAB', n: Buffer.alloc(128, 0xab).toString('base64url') }

test('clients with unknown key ids do not prevent other clients from using a new key', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const { outcome } = await verifierAt(server, { refreshIntervalMs: 1 })
  expect(await outcome(second, 'x', 'attacker', 'b')).toBe('invalid-token')
  server.serve({ a: first, b: second })
  // Too soon for another load, even for another address: the error is retryable.
  await expect.poll(async () => outcome(second, 'b')).toBe('in')
})

test('key set refreshes are rate limited per client IP, so another IP can trigger a refresh soon afterwards', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const { keys } = await verifierAt(server, { refreshIntervalMs: 3_600_000 })
  expect(await keys.refresh('a')).toBe('looked')
  expect([await keys.refresh('a'), await keys.refresh('b')]).toEqual(['paused', 'paused'])
  expect(server.asked).toBe(2)
})

test('unusable keys in a key set are skipped with one warning, and the valid keys are used', async () => {
  const server = await KeyServer.start()
  const useless = [{ kty: 'oct', kid: 'empty', k: '' }, rsa1024, { kty: 'oct', k: 7 }, { kty: 'x' }]
  const set = { keys: [...useless, publicJwk(first, { use: 'enc' }), publicJwk(first)] }
  server.say(JSON.stringify(set))
  const { keys, outcome, warnings } = await verifierAt(server)
  expect(await outcome(first)).toBe('in')
  for (const kid of ['empty', undefined]) {
    expect(await outcome(makeSigningKey('HS256'), kid, 'x')).toBe('invalid-token')
  }
  await keys.load()
  expect(warnings()).toEqual([
    'key "empty": the key is empty; ' +
      'key 2: the RSA key has 1024 bits, but must have at least 2048; ' +
      'key 3: malformed key or unsupported key type; ' +
      'key 4: malformed key or unsupported key type',
  ])
})

test.each([
  ['no keys', []],
  ['keys for encryption only', [publicJwk(second, { use: 'enc' })]],
])('a key set with %s removes all previous keys', async (_what, members) => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const { keys, outcome } = await verifierAt(server)
  expect(await outcome(first, 'a')).toBe('in')
  server.say(JSON.stringify({ keys: members }))
  expect(await keys.load()).toBe(true)
  expect(keys.status()).toMatchObject({ keys: 0, loaded: true })
  expect(await outcome(first, 'a')).toBe('invalid-token')
  server.serve({ a: first })
  expect(await outcome(first, 'a')).toBe('in')
})

const NEVER = 'a response that never completes'

/** Responses that are not a usable key set, and the logged reason for each. */
const BAD_RESPONSES: readonly (readonly [string, RequestListener | string, string])[] = [
  ['HTML', '<html>sorry</html>', 'the document is not JSON'],
  ['JSON without keys', '["keys"]', 'the document is not a key set (JWKS)'],
  ['keys that are not a list', '{"keys":{}}', 'the document is not a key set (JWKS)'],
  [
    'unusable keys only',
    JSON.stringify({
      keys: [
        null,
        'a',
        {},
        rsa1024,
        publicJwk(first, { use: 'enc' }),
        publicJwk(first, { key_ops: ['sign'] }),
        publicJwk(first, { alg: 'ES512' }),
        { kty: 'EC', crv: 'P-256', x: 'AA', y: 'AA' },
      ],
    }),
    'none of the keys can verify signatures',
  ],
  [
    'too many keys',
    JSON.stringify({ keys: Array.from({ length: 101 }, () => ({})) }),
    'the key set has more than 100 keys',
  ],
  [
    'an endless response',
    (_request, response) => {
      const more = (): void => {
        while (response.write('a'.repeat(16_384)));
        response.once('drain', more)
      }
      more()
    },
    'the response is too large',
  ],
  [NEVER, (_request, response) => void response.write('{'), 'the request timed out'],
  [
    'a redirect',
    (_request, response) => response.writeHead(302, { location: '/elsewhere' }).end(),
    'the server responded with status 302',
  ],
  [
    'a truncated response',
    (request, response) => {
      response.writeHead(200, { 'content-length': 100 }).write('{')
      request.socket.end()
    },
    'the response was truncated: aborted',
  ],
]

test.each(BAD_RESPONSES)('JwksKeys: %s leaves the keys unchanged', async (name, body, reason) => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const timeoutMs = name === NEVER ? 1_000 : 30_000
  const { keys, outcome, reasons } = await verifierAt(server, { timeoutMs })
  if (typeof body === 'string') server.say(body)
  else server.answer = body
  expect(await keys.load()).toBe(false)
  expect(reasons()).toEqual([reason])
  expect(await outcome(first, 'a')).toBe('in')
})

test('loading a key set from a missing file fails', async () => {
  const server = { url: new URL('file:///nowhere/keys.json') } as KeyServer
  await expect(verifierAt(server)).rejects.toThrow(/keys\.json is unusable/)
})

test.each<[string, (headers: Record<string, unknown>) => boolean, string]>([
  ['requires a User-Agent', (headers) => String(headers['user-agent']).startsWith('piko/'), ''],
  [
    'serves only the RFC 7517 media type',
    ({ accept }) => String(accept).includes('jwk-set+json'),
    '',
  ],
  ['serves a plain file', ({ accept }) => String(accept).includes('*/*'), ''],
  ['sends a byte order mark', () => true, '\uFEFF'],
])('a key set loads from a server that %s', async (_what, isServed, start) => {
  const server = await KeyServer.start()
  const text = start + JSON.stringify({ keys: [publicJwk(first)] })
  server.answer = ({ headers }, response) =>
    response.writeHead(isServed(headers) ? 200 : 406).end(text)
  expect(await (await verifierAt(server)).outcome(first)).toBe('in')
})

test('a key set loads through the proxy configured in the environment', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const proxy = await startConnectProxy()
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('HTTP_PROXY', proxy.url).stubEnv('NO_PROXY', '').stubEnv('no_proxy', '')
  const { outcome } = await verifierAt(server, {
    url: new URL(`http://idp.test:${server.url.port}`),
  })
  expect(await outcome(first, 'a')).toBe('in')
  expect(proxy.requests).toHaveLength(1)
})

test('the query string of a key set URL is never logged', async () => {
  const server = await KeyServer.start()
  server.serve({ a: first })
  const logger = new RecordingLogger()
  const { keys } = await verifierAt(server, { url: new URL('?key=hidden', server.url), logger })
  server.say('', 500)
  await keys.load()
  expect(logger.entries.map(({ fields }) => fields['url'])).toEqual([
    server.url.href,
    server.url.href,
  ])
})
