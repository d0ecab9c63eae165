import { createPublicKey, X509Certificate } from 'node:crypto'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  createAlpnCertificate,
  getAriCertificateId,
  encodeDer,
  readDer,
  encodeSequence,
  TAG,
} from './x509.ts'

const hex = (text: string) => Buffer.from(text, 'hex')
const whole = ({ tag, content }: { tag: number; content: Buffer }) => encodeDer(tag, content)

test('der: round-trips values of every length and omits a truncated value', () => {
  const lengths = fc.oneof(fc.integer({ min: 0, max: 300 }), fc.constant(65_535))
  fc.assert(
    fc.property(lengths, (length) => {
      const content = Buffer.alloc(length, 7)
      const bytes = encodeDer(TAG.octetString, content)
      expect(readDer(bytes).map((value) => value.content.equals(content))).toEqual([true])
      expect(readDer(bytes.subarray(0, -1))).toEqual([])
    }),
  )
})

test('getAriCertificateId: matches the example in RFC 9773 §4.1, including its leading zero', () => {
  const { cert } = createAlpnCertificate('example.com', 'proof')
  expect(getAriCertificateId(cert)).toBeUndefined()
  const [content, ...signature] = readDer(readDer(new X509Certificate(cert).raw)[0]!.content)
  const fields = readDer(content!.content).map(whole)
  const keyId = encodeSequence(encodeDer(0x80, hex('69885b6b87464041e1b37b847ba0ae2cde01c8d4')))
  fields[1] = encodeDer(TAG.integer, hex('0087654321'))
  fields[7] = encodeDer(
    0xa3,
    encodeSequence(encodeSequence(hex('0603551d23'), encodeDer(TAG.octetString, keyId))),
  )
  const example = new X509Certificate(
    encodeSequence(encodeSequence(...fields), ...signature.map(whole)),
  )
  expect(getAriCertificateId(example.toString())).toBe('aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE')
})

test('createAlpnCertificate: creates a self-signed certificate for a single name of any length', () => {
  const name = `${'a'.repeat(63)}.${'b'.repeat(63)}.${'c'.repeat(63)}.test`
  const { cert, key } = createAlpnCertificate(name, 'proof')
  const certificate = new X509Certificate(cert)
  expect(certificate.subjectAltName).toBe(`DNS:${name}`)
  expect(certificate.verify(createPublicKey(key))).toBe(true)
})
