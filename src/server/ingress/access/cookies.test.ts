import { expect, test } from 'vitest'
import { withPrivateCaching } from '#core/http/private-caching.ts'
import { Cookie, withoutForgedCookies, withoutPikoCookies } from './cookies.ts'

test.each([
  ['__Host-piko-s=v', 'v'],
  ['a=b; __Host-piko-s=v; c=d', 'v'],
  ['x__Host-piko-s=forged; __Host-piko-s=v', 'v'],
  ['a=b __Host-piko-s=forged', undefined],
  ['a=__Host-piko-s=forged', undefined],
  ['__host-piko-s=forged', undefined],
])('Cookie: %s has the value %s', (line, value) => {
  expect(new Cookie('s').read(['Cookie', 'other=1', 'cookie', line])).toBe(value)
})

test("withoutPikoCookies: leaves the service's cookies unchanged", () => {
  const headers = [
    'Cookie',
    '__Host-piko-a=1; a=b;c=d; __Host-piko-b=2',
    'cookie',
    '__Host-piko-c=3',
  ]
  expect(withoutPikoCookies([...headers, 'Host', 'h'])).toEqual(['Cookie', 'a=b;c=d', 'Host', 'h'])
})

test('withoutForgedCookies: a service cannot set a Piko cookie, in any spelling', () => {
  const forged = ['__Host-piko-a=1', '__HOST-PIKO-a =1', '=__Host-piko-a=1', ' = __Host-piko-a=1']
  const headers = [...forged, '__Host-own=1'].flatMap((cookie) => ['set-Cookie', cookie])
  expect(withoutForgedCookies(headers)).toEqual(['set-Cookie', '__Host-own=1'])
})

test.each([
  [[], 'private'],
  [['Cache-Control', 'public, max-age=60, S-MaxAge=600'], 'private, max-age=60'],
  [['cache-control', 'private="a, b", no-cache', 'Cache-Control', 'public'], 'private, no-cache'],
  [['CDN-Cache-Control', 'max-age=9', 'Surrogate-Control', 'max-age=9'], 'private'],
])('withPrivateCaching: %j becomes %s', (headers, directives) => {
  expect(withPrivateCaching([...headers, 'ETag', '"1"'])).toEqual([
    'ETag',
    '"1"',
    'Cache-Control',
    directives,
  ])
})
