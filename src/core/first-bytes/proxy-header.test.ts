import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  PROXY_HEADER_BYTES_MAX,
  type ProxyHeader,
  encodeProxyHeader,
  readProxyHeader,
} from './proxy-header.ts'

const client = { host: '192.0.2.1', port: 50_000 }
const destination = { host: '10.0.0.1', port: 443 }
const V2 = '0d0a0d0a000d0a515549540a'

const ofText = (text: string): ProxyHeader => readProxyHeader(Buffer.from(text, 'latin1'))
const ofHex = (hex: string): ProxyHeader => readProxyHeader(Buffer.from(V2 + hex, 'hex'))

test('readProxyHeader: parses the examples from the specification', () => {
  const line = 'PROXY TCP4 255.255.255.255 255.255.255.255 65535 65535\r\n'
  const host = '255.255.255.255'
  const longest = { kind: 'header', byteLength: 56, client: { host, port: 65_535 } }
  expect(ofText(`${line}GET / HTTP/1.1\r\n`)).toEqual(longest)
  for (const unknown of ['PROXY UNKNOWN\r\n', `PROXY UNKNOWN ${'ffff:'.repeat(7)}f ::1 1 2\r\n`]) {
    const header = { kind: 'header', byteLength: unknown.length, client: undefined }
    expect(ofText(unknown)).toEqual(header)
  }
})

test('readProxyHeader: round-trips the output of encodeProxyHeader, and waits while it is incomplete', () => {
  const host = fc.oneof(fc.ipV4(), fc.ipV6())
  const end = fc.record({ host, port: fc.nat(65_535) })
  fc.assert(
    fc.property(end, end, (source, target) => {
      const bytes = encodeProxyHeader({ client: source, destination: target })
      for (let length = 0; length < bytes.length; length++) {
        expect(readProxyHeader(bytes.subarray(0, length))).toBeUndefined()
      }
      const header = readProxyHeader(Buffer.concat([bytes, Buffer.from('more')]))
      expect(header).toMatchObject({ byteLength: bytes.length, client: { port: source.port } })
    }),
  )
})

test('encodeProxyHeader: encodes mixed IPv4 and IPv6 addresses as IPv6', () => {
  const hexOf = (host: string): string =>
    Buffer.from(encodeProxyHeader({ client: { host, port: 1 }, destination })).toString('hex')
  expect(hexOf('192.0.2.1')).toBe(`${V2}2111000cc00002010a000001000101bb`)
  const mapped = '00000000000000000000ffff0a000001'
  expect(hexOf('2001:db8::1')).toBe(`${V2}21210024${'20010db8'.padEnd(31, '0')}1${mapped}000101bb`)
  // A disconnected client no longer has an address.
  expect(hexOf('')).toBe(`${V2}21000000`)
  expect(ofHex('21000000')).toEqual({ kind: 'header', byteLength: 16, client: undefined })
})

test('readProxyHeader: skips TLVs, up to the size limit', () => {
  const address = 'c00002010a000001c35001bb'
  const withValues = (bytes: number): ProxyHeader => {
    const length = (bytes - 16).toString(16).padStart(4, '0')
    return ofHex(`2111${length}${address}${'04'.repeat(bytes - 28)}`)
  }
  const byteLength = PROXY_HEADER_BYTES_MAX
  expect(withValues(byteLength)).toEqual({ kind: 'header', byteLength, client })
  expect(withValues(byteLength + 1)).toEqual({ kind: 'invalid' })
})

test('readProxyHeader: returns no client address for a connection that the proxy itself originated', () => {
  const header = { kind: 'header', byteLength: 28, client: undefined }
  expect(ofHex('2011000cc00002010a000001c35001bb')).toEqual(header)
})

test.each([
  ['GET / HTTP/1.1\r\n'],
  ['\x16\x03\x01'],
  ['PROXY TCP4 192.0.2.1 10.0.0.1 50000\r\n'],
  ['PROXY TCP4 192.0.2.1 10.0.0.1 50000 65536\r\n'],
  ['PROXY TCP6 192.0.2.1 10.0.0.1 50000 443\r\n'],
  ['PROXY TCP4 192.0.2.1 10.0.0 50000 443\r\n'],
  ['PROXY TCP4  192.0.2.1 10.0.0.1 50000 443\r\n'],
  ['PROXY UDP4 192.0.2.1 10.0.0.1 50000 443\r\n'],
  ['PROXY TCP4 192.0.2.1 10.0.0.1 50000 443\n'.padEnd(107)],
  ['PROXY UNKNOWN '.padEnd(107)],
  ['PROXIES'],
  ['\r\n\r\nGET'],
])('readProxyHeader: %j is invalid', (text) => {
  expect(ofText(text)).toEqual({ kind: 'invalid' })
})

test.each([
  ['an unknown version', '1111000cc00002010a000001c35001bb'],
  ['an unknown command', '2211000cc00002010a000001c35001bb'],
  ['too few bytes for the addresses', '2111000bc00002010a000001c35001'],
])('readProxyHeader: %s is invalid', (_, hex) => {
  expect(ofHex(hex)).toEqual({ kind: 'invalid' })
})
