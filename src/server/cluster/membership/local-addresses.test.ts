import { expect, test } from 'vitest'
import { LocalAddresses } from './local-addresses.ts'

const everyAddress = new LocalAddresses(
  { boundAddress: { host: '', port: 8003 }, advertised: { host: '192.0.2.1', port: 30_003 } },
  ['10.0.0.1', 'fe80::1'],
)

test.each([
  ['a host address', '10.0.0.1:8003', true],
  ['a loopback address', '127.0.0.1:8003', true],
  ['another loopback address', '127.1.2.3:8003', true],
  ['an uncompressed IPv6 host address', '[fe80:0:0:0:0:0:0:1]:8003', true],
  ['the advertised address', '192.0.2.1:30003', true],
  ['the advertised host at another port', '192.0.2.1:8003', false],
  ['a host address on another port', '10.0.0.1:8004', false],
  ['an address of another host', '10.0.0.2:8003', false],
])('LocalAddresses: with a wildcard bind address, %s (%s) is local: %s', (...row) => {
  const [, address, isOwn] = row
  expect(everyAddress.includes(address)).toBe(isOwn)
})

test('LocalAddresses: with a specific bind address, only that address is local', () => {
  const place = { host: '127.0.0.1', port: 8003 }
  const own = new LocalAddresses({ boundAddress: place, advertised: place }, ['10.0.0.1'])
  const asked = ['127.0.0.1:8003', '127.0.0.2:8003', '10.0.0.1:8003']
  expect(asked.map((address) => own.includes(address))).toEqual([true, false, false])
})

test.each([
  ['', '10.0.0.1', ['10.0.0.2', 'fd00::2'], ['10.0.0.2']],
  ['', 'fd00::1', ['10.0.0.2', 'fd00::2'], ['fd00::2']],
  ['', '10.0.0.1', ['fd00::2'], ['fd00::2']],
  ['::', 'fd00::1', ['10.0.0.2'], ['10.0.0.2']],
  ['0.0.0.0', '10.0.0.1', ['fd00::2'], []],
  ['::1', '::1', ['10.0.0.2'], []],
])('LocalAddresses: when bound to "%s" and advertised as %s, filters %j to %j', (...row) => {
  const [bound, advertised, found, usable] = row
  const at = (host: string) => ({ host, port: 8003 })
  const own = new LocalAddresses({ boundAddress: at(bound), advertised: at(advertised) })
  expect(own.selectUsable(found.map(at))).toEqual(usable.map(at))
})
