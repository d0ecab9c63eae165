import { expect, test } from 'vitest'
import { LimitedAllowlist } from './limited-allowlist.ts'

const limited = (own, limit) =>
  new LimitedAllowlist(own.split(' '), [{ source: 'file', allow: limit.split(' ') }])

test.each([
  [
    '10.0.0.0/8:22 10.0.0.7:* db:22',
    '10.0.0.0/8:22 10.0.0.7:* db:22',
    '10.0.0.0/8:22 10.0.0.7:* db:22',
  ],
  ['10.0.0.0/8:22 db:22', '10.0.0.0/8:22', '10.0.0.0/8:22'],
  ['[fd00::/64]:10-20', '[fd00::7]:15-30', '[fd00::7]:15-20'],
  ['*.corp:*', 'db.corp:22 db.other:22', 'db.corp:22'],
  ['0.0.0.0/0:* db:22', '127.0.0.1:22', ''],
  ['db:*', '10.0.0.0/8:22', 'db:22'],
])('LimitedAllowlist: shows the intersection of %s and %s', (own, limit, shown) => {
  expect(limited(own, limit).entries.join(' ')).toBe(shown)
  expect(limited(limit, own).entries.join(' ')).toBe(shown)
})

test('LimitedAllowlist: a name must resolve into the range of the limit', () => {
  const [list, target] = [limited('db:22', '10.0.0.0/8:22'), { host: 'db', port: 22 }]
  expect(list.permits(target, '10.0.0.7')).toBe(true)
  expect(list.permits(target, '192.0.2.7')).toBe(false)
  expect(list.findDenyingLimit(target, ['192.0.2.7'])).toBe('file')
  expect(list.findDenyingLimit({ host: 'web', port: 22 }, ['192.0.2.7'])).toBeUndefined()
})

const [PAST, SOON, LATER] = [2001, 2998, 2999].map((year) => `@${year}-01-31T18:00:00+01:00`)

test.each([
  [`10.0.0.7:22${SOON}`, '10.0.0.0/24:*', [`10.0.0.7:22${SOON}`]],
  ['10.0.0.7:22', `10.0.0.0/24:*${SOON}`, [`10.0.0.7:22${SOON}`]],
  [`10.0.0.7:22${LATER}`, `10.0.0.7:22${SOON}`, [`10.0.0.7:22${SOON}`]],
  [`10.0.0.7:20-22${LATER}`, `10.0.0.0/24:22-30${SOON}`, [`10.0.0.7:22${SOON}`]],
  [`10.0.0.7:22${PAST}`, '10.0.0.7:22', []],
])('LimitedAllowlist: the earlier expiry of %s and %s applies', (a, b, entries) => {
  for (const [own, limit] of [
    [a, b],
    [b, a],
  ]) {
    const allowlist = new LimitedAllowlist([own], [{ source: 'file', allow: [limit] }])
    expect(allowlist.entries).toEqual(entries)
    expect(allowlist.matches({ host: '10.0.0.7', port: 22 })).toBe(entries.length > 0)
  }
})
