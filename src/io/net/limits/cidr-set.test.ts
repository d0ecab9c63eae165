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

test.each([
  ['::/0', '192.0.2.1', false],
  ['::/0', '::ffff:192.0.2.1', false],
  ['::1/64', '127.0.0.1', false],
  ['::ffff:0:0/95', '192.0.2.1', false],
  ['::ffff:0:0/96', '192.0.2.1', true],
  ['0.0.0.0/0', '::ffff:192.0.2.1', true],
  ['0.0.0.0/0', '::192.0.2.1', false],
  ['0.0.0.0/0', '10.0.0.0/8', false],
  ['10.0.0.7/008', '10.1.1.1', true],
  ['fe80::/10', 'fe80::1%eth0', true],
  ['fe80::1%eth0/64', 'fe80::2', true],
])('%s includes %s: %s', (cidr, address, expected) => {
  expect(new CidrSet([cidr]).includes(address)).toBe(expected)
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
  ['::ffff:0:0/96', true],
  ['::1/64', false],
  ['10.0.0.1 ::/0', true],
  ['128.0.0.0/1 10.0.0.0/8 0.0.0.0/1', true],
  ['::/1 8000::1/2 c000::/2', true],
  ['0.0.0.0/1 0.0.0.0/1', false],
  ['0.0.0.0/1 8000::/1', false],
  ['0.0.0.0/2 128.0.0.0/1', false],
])('coversAddressFamily: %s is %s', (cidrs, expected) => {
  expect(coversAddressFamily(cidrs.split(' '))).toBe(expected)
})
