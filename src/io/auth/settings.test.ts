import { expect, test } from 'vitest'
import { makeSigningKey } from '#test/support/auth/token-keys.ts'
import { loadConfig } from '../config/read/load-config.ts'
import { formatDiagnostics } from '../config/diagnostics/format-diagnostics.ts'
import type { ConfigError } from '../config/diagnostics/diagnostic.ts'
import { section } from '../config/schema/section.ts'
import { authSection, isAuthEnabled } from './settings.ts'

const root = section({ auth: authSection })
const load = (...argv: readonly string[]) => loadConfig(root, { argv }).auth
const ecKey = makeSigningKey('ES256').verifier
const rsaKey = makeSigningKey('RS256').verifier

test('configuring any kind of key makes a port require tokens', () => {
  expect(isAuthEnabled(load())).toBe(false)
  expect(isAuthEnabled(load('--auth.hmac-secret-key=a'))).toBe(true)
  expect(isAuthEnabled(load(`--auth.rsa-public-key=${rsaKey}`))).toBe(true)
  expect(isAuthEnabled(load(`--auth.ecdsa-public-key=${ecKey}`))).toBe(true)
  expect(isAuthEnabled(load('--auth.jwks.endpoint=https://id.example/keys'))).toBe(true)
})

const PRIVATE = '-----BEGIN PRIVATE KEY-----\nhunter2'
const WITH_PASSWORD = 'https://me:hunter2@id.example/keys'

test.each([
  [
    'both a key and a key set',
    ['hmac-secret-key=hunter2', 'jwks.endpoint=https://id.example'],
    'no other verification key can be set when JWKS.Endpoint is set',
  ],
  ['claims without a key', ['audience=piko'], 'missing verification key'],
  ['required endpoints without a key', ['require-endpoints'], 'missing verification key'],
  ['a private key', [`rsa-public-key=${PRIVATE}`], 'parse rsa public key: it is a private key'],
  [
    'a value that is not a key',
    ['ecdsa-public-key=hunter2'],
    'parse ecdsa public key: it is not a public key in PEM',
  ],
  [
    'a key of the wrong type',
    [`rsa-public-key=${ecKey}`],
    'parse rsa public key: it is a key for ec',
  ],
  [
    'a key set with an unsupported scheme',
    ['jwks.endpoint=ftp://id.example'],
    'unsupported scheme: ftp',
  ],
  ['a password in a URL', [`jwks.endpoint=${WITH_PASSWORD}`], 'endpoint cannot hold a password'],
])('%s is rejected with an error that does not reveal secrets', (_name, settings, expected) => {
  let said = ''
  try {
    load(...settings.map((setting) => `--auth.${setting}`))
  } catch (error) {
    said = formatDiagnostics(error as ConfigError)
  }
  expect(said).toContain(expected)
  expect(said).not.toContain('hunter2')
})
