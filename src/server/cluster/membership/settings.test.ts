import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '../../settings.ts'

const REFUSED = 'config: cluster: secret must be at least 32 bytes long'

function load(...argv: string[]): () => unknown {
  return () => loadConfig(serverConfig, { argv })
}

function secretFile(text: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-secret-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'secret')
  writeFileSync(file, text)
  return file
}

test('cluster.secret: requires at least 32 bytes, whether inline or from a file', () => {
  const [short, enough] = ['x'.repeat(31), 'x'.repeat(32)]
  expect(load('--cluster.secret', short)).toThrow(REFUSED)
  expect(load('--cluster.secret', enough)).not.toThrow()
  expect(load('--cluster.secret', '€'.repeat(11))).not.toThrow()
  // The file's trailing newline is not part of the secret.
  expect(load('--cluster.secret-file', secretFile(`${short}\n`))).toThrow(REFUSED)
  expect(load('--cluster.secret-file', secretFile(`${enough}\n`))).not.toThrow()
})

test('cluster.previous_secrets: requires at least 32 bytes for each secret', () => {
  const [short, enough] = ['x'.repeat(31), 'x'.repeat(32)]
  expect(load('--cluster.previous-secrets', `${enough},${short}`)).toThrow('must be at least 32')
  expect(load('--cluster.previous-secrets', `${enough},${enough}`)).not.toThrow()
})

test('cluster.secret: is optional, but an empty flag is an error', () => {
  expect(load()).not.toThrow()
  expect(load('--cluster.secret=')).toThrow('is empty')
})
