import fc from 'fast-check'
import { expect, test } from 'vitest'
import { LogWatch } from '#test/support/piko/log-watch.ts'
import { setPeer } from '#io/net/socket/peer-address.ts'
import { parseIp, formatIp } from '#std/ip-address.ts'
import { TrustedProxies } from './client-address.ts'

const TRUSTED = ['10.0.0.0/8', 'fd00::/8']

/** As on a real socket, the address is not an own property of the object. */
const socketFrom = (remoteAddress) => Object.create({ remoteAddress })

/** Returns the resolved client IP, with `?` appended if it is unverified. */
function found(
  lines,
  { hops = 1, trusted = TRUSTED, socket = socketFrom('10.0.0.2'), log = new LogWatch() } = {},
) {
  const proxies = new TrustedProxies('proxy', { trustedProxies: trusted, trustedHops: hops }, log)
  const headers = lines.flatMap((line) => ['X-Forwarded-For', line, 'Accept', '*/*'])
  const { clientIp, isAddressUnverified } = proxies.resolveClient(socket, headers)
  return isAddressUnverified ? `${clientIp}?` : clientIp
}

test.each([
  ['no header', 1, [], '10.0.0.2'],
  ['one proxy', 1, ['203.0.113.9'], '203.0.113.9'],
  ['a forged entry', 1, ['10.1.1.1, 203.0.113.9'], '203.0.113.9'],
  ['a forged header line', 1, ['10.1.1.1', '203.0.113.9'], '203.0.113.9'],
  ['a malformed entry from the client', 1, ['me,, 203.0.113.9'], '203.0.113.9'],
  ['a client in the trusted range', 1, ['10.1.1.1'], '10.1.1.1'],
  ['a client in the trusted range that forges an entry', 1, ['192.0.2.1, 10.1.1.1'], '10.1.1.1?'],
  ['two proxies and one hop', 1, ['203.0.113.9', '10.0.0.1'], '10.0.0.1?'],
  ['two proxies', 2, ['203.0.113.9, 10.0.0.1'], '203.0.113.9'],
  [
    'two proxies, in separate header lines',
    2,
    ['10.1.1.1', '203.0.113.9', '10.0.0.1'],
    '203.0.113.9',
  ],
  ['two proxies, with ports', 2, ['203.0.113.9:1,\t[fd00::1]:2'], '203.0.113.9'],
  ['a client connected directly to the inner proxy', 2, ['10.1.1.1, 203.0.113.9'], '203.0.113.9'],
  ['a chain shorter than trusted_hops', 3, ['203.0.113.9, 10.0.0.1'], '203.0.113.9'],
  ['the outer proxy itself', 2, ['10.0.0.1'], '10.0.0.1'],
  ['three proxies and two hops', 2, ['203.0.113.9, 10.0.0.3, 10.0.0.1'], '10.0.0.3?'],
  [
    'an outer proxy that reports an unknown address',
    2,
    ['192.0.2.1, unknown, 10.0.0.1'],
    '10.0.0.1?',
  ],
  ['an empty last line', 1, ['192.0.2.1', ''], '10.0.0.2?'],
])('TrustedProxies: resolves the client IP for %s', (_, hops, lines, expected) => {
  expect(found(lines, { hops })).toBe(expected)
})

test.each([
  ['::/0', ['203.0.113.9'], '203.0.113.9'],
  ['::/0', ['203.0.113.9, 10.0.0.1'], '203.0.113.9'],
  ['::1/64', [], '10.0.0.2'],
  ['::1/64', ['203.0.113.9'], '10.0.0.2?'],
  ['::/1 8000::/1', ['203.0.113.9'], '10.0.0.2?'],
  ['::1/64 10.0.0.2', ['203.0.113.9'], '203.0.113.9'],
  ['::1/64 10.0.0.2', ['203.0.113.9, 10.0.0.1'], '10.0.0.1?'],
  ['::1', ['203.0.113.9'], '10.0.0.2'],
])('TrustedProxies: trusting %s, an IPv4 peer that forwards %j is %s', (list, lines, expected) => {
  expect(found(lines, { hops: 2, trusted: list.split(' ') })).toBe(expected)
})

test.each([
  ['192.0.2.1:443', '192.0.2.1'],
  ['::ffff:192.0.2.1', '192.0.2.1'],
  ['[::FFFF:c000:201]:443', '192.0.2.1'],
  ['2001:DB8:0:0:0:0:0:1', '2001:db8::1'],
  ['[2001:db8::1]', '2001:db8::1'],
  ['[2001:db8::1]:443', '2001:db8::1'],
  ['2001:db8::1:443', '2001:db8::1:443'],
  ['[fe80::1%eth0]:443', 'fe80::1'],
])('TrustedProxies: parses the entry %s as %s', (entry, address) => {
  expect(found([entry])).toBe(address)
})

test.each([
  '',
  'unknown',
  'unix:',
  'example.com',
  '192.0.2.1,',
  '192.0.2.1 192.0.2.2',
  '"192.0.2.1"',
  '192.0.2',
  '192.0.2.256',
  '010.0.0.1',
  '0x7f.0.0.1',
  '192.0.2.1/8',
  '192.0.2.1%eth0',
  '192.0.2.1:',
  '192.0.2.1:http',
  '[192.0.2.1]',
  '[::1',
  '[::1]443',
  '1::2::3',
  `fe80::1%${'a'.repeat(100)}`,
])('TrustedProxies: the X-Forwarded-For entry "%s" leaves the client IP unverified', (entry) => {
  expect(found([entry])).toBe('10.0.0.2?')
})

test('TrustedProxies: normalizes every notation of an address to the same string', () => {
  fc.assert(
    fc.property(fc.oneof(fc.ipV4(), fc.ipV6()), (address) => {
      expect(found([address])).toBe(formatIp(parseIp(address)))
    }),
  )
})

test('TrustedProxies: ignores X-Forwarded-For entries written by an untrusted client', () => {
  const written = fc.array(fc.oneof(fc.ipV4(), fc.constant('10.0.0.1'), fc.string()))
  const proxies = fc.array(fc.constant('10.0.0.1'), { maxLength: 2 })
  fc.assert(
    fc.property(written, proxies, (lines, passed) => {
      expect(found([...lines, '203.0.113.9', ...passed], { hops: 3 })).toBe('203.0.113.9')
      expect(found(lines, { hops: 3, socket: socketFrom('203.0.113.9') })).toBe('203.0.113.9')
    }),
  )
})

test('TrustedProxies: counts a PROXY protocol header as the first hop', () => {
  const socket = socketFrom('10.0.0.2')
  setPeer(socket, { host: '10.1.1.1', port: 1 })
  expect(found([], { socket })).toBe('10.1.1.1')
  expect(found(['192.0.2.1'], { socket })).toBe('10.1.1.1?')
  expect(found(['192.0.2.1'], { socket, hops: 2 })).toBe('192.0.2.1')
})

test('TrustedProxies: logs one warning for each reason that a client IP cannot be verified, naming the relevant setting', () => {
  const log = new LogWatch()
  const proxies = new TrustedProxies('upstream', { trustedProxies: TRUSTED, trustedHops: 1 }, log)
  for (const line of ['192.0.2.1', '192.0.2.1, 10.0.0.1', '192.0.2.2, 10.0.0.3', 'a', 'b']) {
    proxies.resolveClient(socketFrom('::ffff:10.0.0.2'), ['x-forwarded-for', line])
  }
  expect(log.fieldsOf("the client's address is in doubt")).toMatchObject([
    { 'client-ip': '10.0.0.1', entry: '192.0.2.1', setting: 'upstream.trusted_hops' },
    { 'client-ip': '10.0.0.2', entry: 'a', setting: 'upstream.trusted_hops' },
  ])
})
