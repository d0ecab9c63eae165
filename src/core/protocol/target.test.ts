import { expect, test } from 'vitest'
import { parseTarget } from './target.ts'

test.each([
  ['10.0.0.7:5432', '10.0.0.7', 5432],
  ['DB.Corp.example.:443', 'db.corp.example', 443],
  ['db_1:1', 'db_1', 1],
  ['[FD00:0::7]:65535', 'fd00::7', 65_535],
  ['[::ffff:10.0.0.7]:22', '10.0.0.7', 22],
  ['[::ffff:a00:7]:22', '10.0.0.7', 22],
])('parseTarget: normalizes %s', (text, host, port) => {
  expect(parseTarget(text)).toEqual({ host, port })
})

test.each(
  [
    ['010.0.0.7', '0xa.0.0.7', '10.7', '167772167', '0xA000007', '10.0.0.0x7', '10.0.0.7.'],
    ['', '.', 'a..b', '*.corp', 'a b', 'a\n', 'a\0', '\u212Aey', '１0.0.0.7', 'a@b', '::1'],
    ['[fe80::1%eth0]', '[10.7]', '[:::]', 'a'.repeat(64), `${'a.'.repeat(127)}a`],
  ].flat(),
)('parseTarget: rejects the invalid host %j', (host) => {
  expect(parseTarget(`${host}:80`)).toBeUndefined()
})

test.each(['db', 'db:', 'db:0', 'db:65536', 'db:80\n'])(
  'parseTarget: rejects %j, which has no valid port',
  (text) => {
    expect(parseTarget(text)).toBeUndefined()
  },
)
