import { isIP, SocketAddress } from 'node:net'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { parseIp, formatIp } from './ip-address.ts'

test('formatIp: formats the result of parseIp the way sockets report addresses', () => {
  const group = fc.oneof(fc.constant(0), fc.nat(65_535)).map((value) => value.toString(16))
  const ipv6 = fc.array(group, { minLength: 8, maxLength: 8 }).map((groups) => groups.join(':'))
  const mapped = fc.tuple(group, group).map((groups) => `0:0:0:0:0:ffff:${groups.join(':')}`)
  fc.assert(
    fc.property(fc.oneof(fc.ipV4(), fc.ipV6(), ipv6, mapped), (text) => {
      const { address } = new SocketAddress({
        address: text,
        family: isIP(text) === 4 ? 'ipv4' : 'ipv6',
      })
      // We use dotted notation only for IPv4-mapped addresses; the system uses it for other
      // embedded ones too.
      fc.pre(!/^::[\da-f.]+$/.test(address))
      const bytes = parseIp(text) as Uint8Array
      expect(formatIp(bytes)).toBe(address.replace(/^::ffff:(?=\d+\.)/, ''))
      expect(parseIp(address)).toEqual(bytes)
    }),
  )
})

test.each([
  ['::', '::'],
  ['::1', '::1'],
  ['2001:DB8:0:0:1:0:0:1', '2001:db8::1:0:0:1'],
  ['::ffff:192.0.2.1', '192.0.2.1'],
])('formatIp: normalizes %s to %s', (text, form) => {
  expect(formatIp(parseIp(text) as Uint8Array)).toBe(form)
})

const NONE = `a 1.2.3 1.2.3.256 1.2.3.4.5 01.2.3.4 1.2.3. [::1] ::1%eth0 : ::: 1::2::3 1:2:3:4:5:6:7
1:2:3:4:5:6:7:8:9 1::2:3:4:5:6:7:8 ::12345 1.2.3.4::`

test.each(['', ...NONE.split(/\s/)])('parseIp: rejects "%s"', (text) => {
  expect(parseIp(text)).toBeUndefined()
})
