import { expect, test } from 'vitest'
import { parseTarget } from '#core/protocol/target.ts'
import { validateAllowEntry, AllowList } from './allow-list.ts'

test.each([
  ['10.0.0.0/24:5432', '10.0.0.255:5432', true],
  ['10.0.0.0/24:5432', '10.0.1.0:5432', false],
  ['10.0.0.0/24:5432', '10.0.0.7:5433', false],
  ['10.0.0.0/24:5432', '[::ffff:10.0.0.7]:5432', true],
  ['10.0.0.0/24:5432', '[::10.0.0.7]:5432', false],
  ['10.0.0.0/24:5432', 'db:5432', false],
  ['10.0.0.7:80-81', '10.0.0.7:81', true],
  ['10.0.0.7:80-81', '10.0.0.7:82', false],
  ['[fd00::/64]:*', '[fd00::7]:65535', true],
  ['[::ffff:10.0.0.0/120]:*', '10.0.0.7:1', true],
  ['[::/0]:*', '10.0.0.7:1', false],
  ['[::/0]:*', '[::1]:1', false],
  ['[::/0]:*', '[::]:1', false],
  ['[::/0]:*', '[fe80::1]:1', false],
  ['[fd00::/8]:*', '[fd00:ec2::254]:80', false],
  ['0.0.0.0/0:*', '10.0.0.7:1', true],
  ['0.0.0.0/0:*', '0.0.0.0:1', false],
  ['0.0.0.0/0:*', '127.0.0.2:1', false],
  ['0.0.0.0/0:*', '[::ffff:127.0.0.1]:1', false],
  ['169.0.0.0/8:*', '169.254.0.7:80', false],
  ['169.254.0.0/16:*', '169.254.0.7:80', true],
  ['127.0.0.1:22', '127.0.0.1:22', true],
  ['DB.corp.:22', 'db.CORP:22', true],
  ['*.corp.example:443', 'a.corp.example:443', true],
  ['*.corp.example:443', 'corp.example:443', false],
  ['*.corp.example:443', 'a.b.corp.example:443', false],
  ['*.corp.example:443', 'acorp.example:443', false],
  ['10.0.0.7', '10.0.0.7:22', false],
])('AllowList: %s matches %s: %s', (entry, target, isListed) => {
  expect(new AllowList([entry]).matches(parseTarget(target))).toBe(isListed)
})

test.each([
  [['db.corp:22'], '192.0.2.7', true],
  [['db.corp:22'], '127.0.0.1', false],
  [['db.corp:22'], '::ffff:169.254.0.7', false],
  [['db.corp:22'], 'fe80::1%eth0', false],
  [['db.corp:22'], '0.0.0.0', false],
  [['db.corp:22', '127.0.0.1:22'], '127.0.0.1', true],
  [['db.corp:22', '127.0.0.1:23'], '127.0.0.1', false],
  [['10.0.0.0/24:22'], '10.0.0.7', true],
  [['10.0.0.0/24:22'], '10.0.1.7', false],
])('AllowList: with %j, db.corp:22 may resolve to %s: %s', (entries, address, isPermitted) => {
  expect(new AllowList(entries).permits({ host: 'db.corp', port: 22 }, address)).toBe(isPermitted)
})

test.each([
  ['10.0.0.0/24', 'must have the form host:port'],
  ['fd00::7:22', 'must have the form host:port'],
  ['db:0', 'ports must be'],
  ['db:1-65536', 'ports must be'],
  ['db:81-80', 'ports must be'],
  ['10.0.0.7/24:22', 'a network address and a prefix length'],
  ['10.0.0.0/08:22', 'a network address and a prefix length'],
  ['[fe80::%eth0/64]:22', 'a network address and a prefix length'],
  ['10.0.0.0/33:22', 'a network address and a prefix length'],
  ['010.0.0.7:22', 'must be an IP address or a host name'],
  ['*:22', 'must be an IP address or a host name'],
  ['10.0.0.*:22', 'must be an IP address or a host name'],
  ['0.0.0.0:22', 'the unspecified address'],
  ['localhost:22', 'use 127.0.0.1'],
])('validateAllowEntry: rejects %s', (entry, mistake) => {
  expect(validateAllowEntry(entry)).toContain(mistake)
})

test.each(['', '1h', '2027-01-31', '2027-01-31T18:00:00', '2027-02-30T18:00:00Z'])(
  'validateAllowEntry: rejects the expiry "%s"',
  (time) => {
    expect(validateAllowEntry(`10.0.0.7:22@${time}`)).toContain('RFC 3339')
  },
)

test('AllowList: an expiring entry matches only before its expiry, and never without a time', () => {
  const atMs = Date.parse('2999-01-31T17:00:00Z')
  const results = [atMs - 1, atMs, undefined].map((nowMs) =>
    new AllowList(['[fd00::7]:22@2999-01-31T18:00:00+01:00'], nowMs).matches({
      host: 'fd00::7',
      port: 22,
    }),
  )
  expect(results).toEqual([true, false, false])
})
