import { expect, test } from 'vitest'
import { CodedError } from '#std/errors.ts'
import { readMetadata } from './issuer-metadata.ts'

const ENTRA = 'https://login.microsoftonline.com'

async function issuerAt(configured: string, named: string) {
  const read = async () => JSON.stringify({ issuer: named })
  return readMetadata(configured, read).then(
    ({ issuer }) => issuer,
    () => undefined,
  )
}

test.each([
  ['https://id.test/a', 'https://id.test/a/'],
  ['https://ID.test:443/', 'https://id.test'],
  ['https://id.test/.well-known/openid-configuration', 'https://other.test'],
  [`${ENTRA}/example.com/v2.0`, `${ENTRA}/1234/v2.0`],
  ['https://a.b2clogin.com/a.example.com/policy/v2.0', 'https://a.b2clogin.com/1234/v2.0/'],
])('the metadata of %s may declare the issuer %s', async (configured, named) => {
  expect(await issuerAt(configured, named)).toBe(named)
})

test.each([
  ['https://id.test/a', 'https://id.test/b'],
  ['https://id.test/a', 'https://id.test/a//'],
  ['https://id.test/a', 'https://id.test'],
  ['https://id.test', 'http://id.test'],
  ['https://id.test', ''],
  [`${ENTRA}.other.test/a`, `${ENTRA}/1234/v2.0`],
  [`${ENTRA}/common/v2.0`, `${ENTRA}/{tenantid}/v2.0`],
])('the metadata of %s may not declare the issuer %s', async (configured, named) => {
  expect(await issuerAt(configured, named)).toBeUndefined()
})

test('every well-known metadata URL is tried, and the error lists them all if discovery fails', async () => {
  const responses = ['<html>', '{}', '[]']
  const read = async () => responses.shift() ?? Promise.reject(new CodedError('no-document', '404'))
  await expect(readMetadata('https://id.test/a/', read)).rejects.toThrow(
    'found no OIDC discovery metadata: /a/.well-known/openid-configuration: ' +
      'the document is not JSON; ' +
      '/.well-known/oauth-authorization-server/a: the document has no "issuer" property; ' +
      '/.well-known/openid-configuration/a: the document has no "issuer" property; ' +
      '/a/.well-known/oauth-authorization-server: 404',
  )
})

test("metadata discovery stops after one attempt if the issuer's server is down", async () => {
  let asked = 0
  const read = async () => Promise.reject(new Error(`down ${(asked += 1)}`))
  await expect(readMetadata('https://id.test/a', read)).rejects.toThrow('down 1')
  expect(asked).toBe(1)
})
