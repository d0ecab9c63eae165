import { expect, test } from 'vitest'
import { coversAddressFamily, CidrSet, isIpOrCidr } from './cidr-set.ts'

test('matches IPv4 and IPv6 addresses and CIDR ranges', () => {
  const trusted = new CidrSet(['10.0.0.0/8', '192.168.1.7', 'fd00::/8', '::1'])
  for (const address of ['10.255.0.1', '192.168.1.7', 'fd12::3', '::1']) {
    expect([address, trusted.includes(address)]).toEqual([address, true])
  }
  for (const address of ['11.0.0.1', '192.168.1.8', 'fe80::1', '']) {
    expect([address, trusted.includes(address)]).toEqual([address, false])
  }
})

test('an empty set includes no address', () => {
  expect(new CidrSet([]).includes('127.0.0.1')).toBe(false)
})

test.each(['10.0.0.0/8', '0.0.0.0/0', '1.2.3.4/32', '1.2.3.4', '::/0', '::1/128', 'fd00::'])(
  '%s is a valid IP or CIDR range',
  (text) => {
    expect(isIpOrCidr(text)).toBe(true)
    expect(() => new CidrSet([text])).not.toThrow()
  },
)

test.each(['', '10.0.0.0/33', '::/129', '10.0.0/8', 'a.example', '1.2.3.4/', '1.2.3.4/8/8', '/8'])(
  '"%s" is not a valid IP or CIDR range',
  (text) => {
    expect(isIpOrCidr(text)).toBe(false)
  },
)

test.each([
  ['0.0.0.0/0', true],
  ['10.0.0.1 ::/0', true],
  ['128.0.0.0/1 10.0.0.0/8 0.0.0.0/1', true],
  ['::/1 8000::1/2 c000::/2', true],
  ['0.0.0.0/1 0.0.0.0/1', false],
  ['0.0.0.0/1 8000::/1', false],
  ['0.0.0.0/2 128.0.0.0/1', false],
])('coversAddressFamily: %s is %s', (cidrs, expected) => {
  expect(coversAddressFamily(cidrs.split(' '))).toBe(expected)
})
