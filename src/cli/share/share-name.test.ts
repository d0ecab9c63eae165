import { expect, test } from 'vitest'
import { parseServiceAddress } from '#agent/service/service-address.ts'
import { buildShareName, isShareName } from './share-name.ts'
import { findShareFlags } from './url-hint.ts'

const build = (addr, { name = '', hasPassword = false } = {}) =>
  buildShareName('public-ann--', { service: parseServiceAddress(addr), name, hasPassword })

test.each([
  ['3000', '3000'],
  ['http://127.0.0.1:3000/app', '3000'],
  ['[::1]:3000', '3000'],
  ['https://My_NAS.local', 'my-nas-local-443'],
  ['unix:/run/app--pw', 'run-app-pw'],
])('%s is shared as %s', (addr, name) => {
  expect(build(addr)).toBe(`public-ann--${name}`)
})

test('no name produces the endpoint of a share with a password', () => {
  expect(build('3000', { name: 'Shop', hasPassword: true })).toBe('public-ann--shop--pw')
  expect(['shop--pw', '-pw', 'shop-', 'a_b', 'a.b', 'a\n'].filter(isShareName)).toEqual([])
})

test('long addresses get distinct DNS labels, and a long --name is rejected', () => {
  const names = [1, 2].map((port) => build(`${'a'.repeat(60)}:${port}`, { hasPassword: true }))
  expect(names.map(({ length }) => length)).toEqual([63, 63])
  expect(names[0]).not.toBe(names[1])
  expect(() => build('1', { name: 'a'.repeat(52) })).toThrow('at most 51 characters')
})

test.each([
  ['https://Public-Ann-Lee--my-shop.piko.example.com/cart', '--name my-shop'],
  ['https://private-ann--3000.piko.example.com', '--name 3000 --private'],
  ['http://local--shop--pw.localhost:8000', '--name shop --password'],
  ['http://local--pw.localhost:8000', '--name pw'],
  ['https://public-piko.example.com', undefined],
  ['https://eu--piko.example.com', undefined],
  ['https://', undefined],
])('the URL %s comes from %s', (url, flags) => {
  expect(findShareFlags(url)).toBe(flags)
})
