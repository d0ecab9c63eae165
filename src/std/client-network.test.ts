import fc from 'fast-check'
import { expect, test } from 'vitest'
import { clientNetwork } from './client-network.ts'

test.each([
  ['203.0.113.9', '203.0.113.9'],
  ['::ffff:203.0.113.9', '203.0.113.9'],
  ['2001:db8:0:1:ffff:2:3:4', '2001:db8:0:1::/64'],
  ['2001:DB8:0:1::7', '2001:db8:0:1::/64'],
  ['2001:db8:0:2::7', '2001:db8:0:2::/64'],
  ['203.0.113.9:50123', '203.0.113.9'],
  ['[2001:db8::7]:50123', '2001:db8::/64'],
  ['', ''],
])('clientNetwork: maps %s to %s', (address, client) => {
  expect(clientNetwork(address)).toBe(client)
})

test('every notation of an IPv6 address maps to the same /64', () => {
  fc.assert(
    fc.property(fc.ipV6(), (address) => {
      expect(clientNetwork(address)).toBe(clientNetwork(`[${address}]:80`))
    }),
  )
})
