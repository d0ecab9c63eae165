import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { serverConfig } from '../settings.ts'
import { Authentication } from '#io/auth/authentication.ts'

/** HMAC keys that are too short. */

function folder(): string {
  const made = mkdtempSync(join(tmpdir(), 'piko-keys-'))
  onTestFinished(() => rmSync(made, { recursive: true }))
  return made
}

async function warningsOf(yaml: string): Promise<string[]> {
  const file = join(folder(), 'piko.yaml')
  writeFileSync(file, yaml)
  const { proxy, upstream, admin } = loadConfig(serverConfig, { file })
  const logger = new RecordingLogger()
  const auth = new Authentication({
    proxy: proxy.auth,
    upstream: upstream.auth,
    admin: admin.auth,
    tenants: upstream.tenants,
    logger,
    metrics: new Metrics(),
  })
  onTestFinished(() => auth.close())
  await auth.start()
  return logger.messages.filter((message) => message.includes('fewer than'))
}

const key = (byteLength: number) => `auth: { hmac_secret_key: ${'k'.repeat(byteLength)} }`

test('HMAC keys: warns about each key shorter than 32 bytes, including tenant keys', async () => {
  const warnings = await warningsOf(
    `proxy: { ${key(31)} }\nadmin: { ${key(32)} }\n` +
      `upstream: { ${key(1)}, tenants: [{ id: a, ${key(31)} }, { id: b, ${key(32)} }] }`,
  )
  expect(warnings.map((text) => text.split(':')[0])).toEqual([
    'hmac_secret_key of proxy.auth has fewer than 32 bytes',
    'hmac_secret_key of upstream.auth has fewer than 32 bytes',
    'hmac_secret_key of the auth section of tenant a has fewer than 32 bytes',
  ])
})

test('HMAC keys: length is measured in bytes, not characters', async () => {
  const umlauts = `proxy: { auth: { hmac_secret_key: ${'ä'.repeat(16)} } }`
  expect(await warningsOf(umlauts)).toEqual([])
})

function load(auth: string): () => unknown {
  const file = join(folder(), 'piko.yaml')
  writeFileSync(file, `proxy: { auth: { ${auth} } }`)
  return () => loadConfig(serverConfig, { file })
}

test('HMAC keys: min_key_bytes rejects shorter keys, including keys read from files', () => {
  const short = join(folder(), 'key')
  writeFileSync(short, 'k'.repeat(39))
  const refused = 'config: proxy: auth: hmac secret key has fewer than 40 bytes'
  expect(load(`min_key_bytes: 40, hmac_secret_key: ${'k'.repeat(39)}`)).toThrow(refused)
  expect(load(`min_key_bytes: 40, hmac_secret_key_file: ${short}`)).toThrow(refused)
  expect(load(`min_key_bytes: 40, hmac_secret_key: ${'k'.repeat(40)}`)).not.toThrow()
  expect(load('min_key_bytes: 40')).not.toThrow()
})

test('HMAC keys: short keys in a JWKS cause a warning, or are rejected by min_key_bytes', async () => {
  const path = join(folder(), 'jwks.json')
  const keys = [31, 32].map((byteLength) => ({
    kty: 'oct',
    k: Buffer.alloc(byteLength, 1).toString('base64url'),
  }))
  writeFileSync(path, JSON.stringify({ keys }))
  const set = (bytes: number) =>
    `proxy: { auth: { jwks: { endpoint: "file://${path}" }, min_key_bytes: ${bytes} } }`
  const warning = 'an HMAC key in the key set has fewer than 32 bytes and can be brute-forced'
  expect(await warningsOf(set(0))).toEqual([warning])
  expect(await warningsOf(set(32))).toEqual([warning])
  await expect(warningsOf(set(33))).rejects.toThrow('is unusable')
})
