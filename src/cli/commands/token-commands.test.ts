import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import {
  parseEcdsaKey,
  createHmacKey,
  parseRsaKey,
  type VerificationKey,
} from '#io/auth/keys/verification-key.ts'
import { allowsEndpoint } from '#io/auth/tokens/grant.ts'
import { JwtVerifier } from '#io/auth/tokens/jwt-verifier.ts'
import { parseJwks } from '#io/auth/keys/jwks-document.ts'
import { StaticKeys } from '#io/auth/keys/key-sources.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { run } from '../run.ts'

/** Tests the key and token commands against a node's token verifier. */

async function piko(...argv: string[]) {
  let stdout = ''
  let stderr = ''
  const titles: string[] = []
  const code = await run(argv, {
    env: {},
    print: (text) => void (stdout += text),
    warn: (text) => void (stderr += text),
    setTitle: (title) => void titles.push(title),
  })
  return { code, stdout, stderr, titles }
}

function folder(): (name: string) => string {
  const path = mkdtempSync(join(tmpdir(), 'piko-tokens-'))
  onTestFinished(() => rmSync(path, { recursive: true }))
  return (name) => join(path, name)
}

async function verdict(token: string, keys: readonly VerificationKey[], audience = '') {
  const verifier = new JwtVerifier({
    keySource: new StaticKeys(keys),
    audience,
    issuer: '',
    requireEndpoints: false,
    logger: new RecordingLogger(),
    onVerified: () => {},
  })
  return verifier.verify(token, '192.0.2.1')
}

test.each([
  ['ES256', 'pem', (text: string) => [parseEcdsaKey(text)]],
  ['ES384', 'pem', (text: string) => [parseEcdsaKey(text)]],
  ['ES512', 'pem', (text: string) => [parseEcdsaKey(text)]],
  ['RS256', 'pem', (text: string) => [parseRsaKey(text)]],
  ['RS256', 'jwks', (text: string) => parseJwks(text).keys],
  ['ES256', 'jwks', (text: string) => parseJwks(text).keys],
  ['EdDSA', 'jwks', (text: string) => parseJwks(text).keys],
])(
  'a token signed with a generated %s key is verified by a node that has the public key (%s)',
  { tags: 'slow' },
  async (algorithm, output, read) => {
    const file = folder()
    const made = await piko(
      'key',
      'generate',
      file('k'),
      `--algorithm=${algorithm}`,
      '--output',
      output,
    )
    expect(made).toMatchObject({ code: 0, stderr: '' })
    expect(statSync(file('k')).mode & 0o777).toBe(0o600)
    const flags = [
      '--sub=vm1',
      '--endpoints=shop,team-*',
      '--tenant=acme',
      '--admin=read',
      '--jti=a',
    ]
    const { stdout } = await piko('token', 'create', '--key-file', file('k'), ...flags)
    expect(await verdict(stdout.trim(), read(made.stdout))).toMatchObject({
      subject: 'vm1',
      tokenId: 'a',
      listen: ['shop', 'team-*'],
      tenantId: 'acme',
      admin: 'read',
    })

    writeFileSync(file('public'), made.stdout)
    writeFileSync(file('token'), stdout)
    const inspected = await piko('token', 'inspect', file('token'), '--key-file', file('public'))
    expect(inspected.stdout).toMatch(/^state: current\nsignature: valid\nkey_fingerprint: /m)
  },
)

test('an HMAC secret both signs and verifies, and --endpoints * allows all endpoints', async () => {
  const file = folder()
  expect(await piko('key', 'generate', file('k'), '--algorithm', 'hs256')).toMatchObject({
    code: 0,
    stdout: '',
  })
  const secret = readFileSync(file('k'), 'utf8').trim()
  expect(secret).toMatch(/^[0-9a-f]{64}$/)
  const flags = ['--audience=admin', '--endpoints=*']
  const { stdout, titles } = await piko('token', 'create', '--key', secret, ...flags)
  expect(titles).toEqual(['piko token create --key *** --audience=admin --endpoints=*'])
  const token = stdout.trim()
  expect(await verdict(token, [createHmacKey(secret)], 'admin')).toMatchObject({
    listen: ['*'],
    connect: ['*'],
  })
  expect(await verdict(token, [createHmacKey(secret)], 'other')).toMatchObject({
    refused: 'invalid-token',
  })
  const other = await piko('token', 'inspect', token, '--key=another', '--output=json')
  expect(JSON.parse(other.stdout)).toMatchObject({ signature: 'invalid', claims: { aud: 'admin' } })
})

test('an existing key file is never overwritten, and usage errors are explained', async () => {
  const file = folder()
  const stderr = async (...argv: string[]) => (await piko(...argv)).stderr
  await piko('key', 'generate', file('k'))
  const before = readFileSync(file('k'), 'utf8')
  expect(await stderr('key', 'generate', file('k'))).toContain(
    'already exists and will not be overwritten',
  )
  expect(readFileSync(file('k'), 'utf8')).toBe(before)
  expect(await stderr('key', 'generate', file('e'), '--algorithm=EdDSA')).toContain('--output jwks')
  expect(await stderr('token', 'create')).toContain('a signing key is required: set --key-file')
  const { stdout } = await piko('key', 'generate', file('other'))
  expect(await stderr('token', 'create', '--key', stdout)).toContain('the key is a public key')
  expect(await stderr('token', 'inspect', 'nothing')).toContain('neither a token nor the path')
  expect(await stderr('token', 'inspect', 'a.b.c')).toBe('piko: the input is not a token (JWT)\n')
})

test('"token inspect" reports expired and malformed tokens', async () => {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const inspect = async (claims: object) => {
    const token = `${part({ alg: 'HS256' })}.${part(claims)}.AAAA`
    return (await piko('token', 'inspect', token)).stdout
  }
  const ended = await inspect({ exp: 1_000_000_000 })
  expect(ended).toContain('state: expired\nsignature: not checked\nexpires_at: ')
  expect(ended).toContain('2001-09-09T01:46:40.000Z')
  expect(await inspect({ piko: { endpoints: 'shop' } })).toContain('state: malformed')
  expect(await inspect({ nbf: 9_999_999_999 })).toContain('state: not yet valid')
})

test.each([
  ['--endpoints', ''],
  ['--endpoints', ' , '],
  ['--listen', ''],
  ['--connect', ''],
  ['--tenant', ''],
])('"token create" rejects %s "%s", which would grant unrestricted access', async (flag, value) => {
  const { code, stdout, stderr } = await piko(
    'token',
    'create',
    '--key',
    'k'.repeat(32),
    flag,
    value,
  )
  expect({ code, stdout }).toEqual({ code: 2, stdout: '' })
  expect(stderr).toMatch(new RegExp(`^${flag}.* is empty`))
})

const create = async (flags: string) =>
  piko('token', 'create', '--key', 'k'.repeat(32), ...flags.split(' '))

test.each([
  '--expires-in 1h',
  '--sub ci',
  '--tenant acme',
  '--hosts shop.example.com',
  '--targets 10.0.0.7:22',
  '--admin none',
])('"token create %s" is refused, because the token would allow every endpoint', async (flags) => {
  const { code, stdout, stderr } = await create(flags)
  expect({ code, stdout }).toEqual({ code: 2, stdout: '' })
  expect(stderr).toContain("--endpoints '*'")
})

test.each([
  '--user ann',
  '--endpoints shop',
  '--listen shop',
  '--connect shop',
  '--admin read',
  '--admin device:read',
])('"token create %s" allows no other endpoint', async (flags) => {
  const grant = await verdict((await create(flags)).stdout.trim(), [createHmacKey('k'.repeat(32))])
  expect(grant).not.toHaveProperty('refused')
  for (const scope of ['listen', 'connect'] as const)
    expect(allowsEndpoint(grant, scope, 'billing')).toBe(false)
})

test.each([
  ['--connect *', 'network service that matches *,'],
  ['--connect site,acme-*', 'network service that matches acme-*,'],
  ['--endpoints *', 'network service that matches *,'],
  ['--connect site', undefined],
  ['--connect site-a,site-b', undefined],
  ['--endpoints * --connect site', undefined],
  ['--user ann --connect site', undefined],
  ['--listen *', undefined],
])('"token create --targets" with %s warns: %s', async (flags, warning) => {
  const { stdout, stderr } = await create(`--targets 10.0.0.7:22 ${flags}`)
  expect(/warning: .*/.exec(stderr)?.[0]).toEqual(warning && expect.stringContaining(warning))
  expect(await verdict(stdout.trim(), [createHmacKey('k'.repeat(32))])).toMatchObject({
    targets: ['10.0.0.7:22'],
  })
})

test('"token create" prints only the token on stdout, and its expiry on stderr', async () => {
  const { stdout, stderr } = await create('--connect *')
  expect(stdout).toMatch(/^[\w-]+\.[\w-]+\.[\w-]+\n$/)
  const { iat, exp } = JSON.parse(Buffer.from(stdout.split('.')[1], 'base64url').toString())
  expect(exp - iat).toBe(24 * 3_600)
  const [, time] = /^The token expires at (\S+) .*\n$/.exec(stderr)
  expect(Date.parse(time)).toBe(exp * 1_000)
  expect((await create('--connect * --expires-in 0')).stderr).toBe('The token never expires.\n')
})
