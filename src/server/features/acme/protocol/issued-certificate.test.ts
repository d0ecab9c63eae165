import { expect, test } from 'vitest'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { parseIssuedCertificate } from './issued-certificate.ts'

const authority = new TestCa()
const issue = (options = {}) =>
  readCertificate(authority.issue({ names: ['DNS:*.a.test'], ...options }))
const good = issue()
const expired = issue({ expired: true })

test('parseIssuedCertificate: keeps the certificates in a chain and strips any text between them', () => {
  const text = `first\n${good.cert}\nsecond\n${authority.pem}`
  const { chain } = parseIssuedCertificate(text, { names: ['*.a.test'], key: good.key })
  expect(chain).toBe(good.cert + authority.pem)
})

test.each([
  ['is missing', '{}', good.key, '*.a.test'],
  ['does not match the private key', good.cert, expired.key, '*.a.test'],
  ['does not cover b.a.test', good.cert, good.key, 'b.a.test'],
  ['expired on', expired.cert, expired.key, '*.a.test'],
  ['is not signed by the next', good.cert + new TestCa().pem, good.key, '*.a.test'],
  ['has a chain that is too long', good.cert + authority.pem.repeat(6), good.key, '*.a.test'],
])('parseIssuedCertificate: rejects a certificate that %s', (why, text, key, name) => {
  expect(() => parseIssuedCertificate(text, { names: [name], key })).toThrow(why)
})
