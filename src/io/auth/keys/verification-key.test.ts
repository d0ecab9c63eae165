import { createPublicKey, generateKeyPairSync, randomBytes, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { TestCa } from '#test/support/tls/certificates.ts'
import { parseEcdsaKey, parseEcdsaKeys, createHmacKey } from './verification-key.ts'

const newKey = () => generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey
const [one, two] = [newKey(), newKey()].map((key) =>
  key.export({ type: 'spki', format: 'pem' }),
) as [string, string]
const authority = new TestCa()
const certificate = readFileSync(authority.issue().cert, 'utf8')

test.each([
  ['two keys', one + two, [one, two]],
  ['a key and a certificate', `old\n${one}\nnew\n${certificate}`, [one, certificate]],
  ['a chain, ignoring the CA key', certificate + authority.pem, [certificate]],
  ['a self-signed certificate', authority.pem, [authority.pem]],
  ['a key in a comment', one.replace(/^(?=.)/gm, '# ') + two, [two]],
  ['a byte order mark and quotes', `\ufeff"${one}"`, [one]],
  ['newlines replaced with spaces', one.replaceAll('\n', ' '), [one]],
  ['newlines escaped as \\n', one.replaceAll('\n', String.raw`\n`), [one]],
])('parseEcdsaKeys: reads %s', (_name, text, keys) => {
  const fingerprints = keys.map((pem) => parseEcdsaKey(pem).fingerprint)
  expect(parseEcdsaKeys(text).map(({ fingerprint }) => fingerprint)).toEqual(fingerprints)
})

test('parseEcdsaKeys: a corrupt key after a valid one is rejected', () => {
  expect(() => parseEcdsaKeys(one + two.slice(0, 90))).toThrow('key 2 is cut off or damaged')
})

test.each([
  ['PEM', one],
  ['a certificate', certificate],
  ['PEM in base64', Buffer.from(one).toString('base64')],
  ['PEM without its first and last line', one.replace(/-----.*/g, '')],
  ['a certificate in base64', new X509Certificate(certificate).raw.toString('base64')],
  ['a key set', JSON.stringify({ keys: [createPublicKey(one).export({ format: 'jwk' })] })],
  ['an SSH key', 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5 me@here'],
])('createHmacKey: a public key as %s is rejected', (_name, text) => {
  expect(() => createHmacKey(text)).toThrow('is a public key')
})

test('createHmacKey: random bytes that start like DER are accepted as a secret', () => {
  const secret = `MI${randomBytes(64).toString('base64')}`
  expect(createHmacKey(secret).key.export().toString()).toBe(secret)
})
