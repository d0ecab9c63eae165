import { expect, test } from 'vitest'
import { extractLinkTokens } from './link-tokens.ts'

const TOKEN = 'eyJa.b.c'

test.each([
  ['/a?b&piko-link=$&c', '/a?b&c'],
  ['/a?piko-link=$&c', '/a?c'],
  ['/a?piko-link%3D$', '/a'],
  ['/a?b&amp;piko-link=$', '/a?b'],
  ['/%3Fpiko-link%3D$', '/'],
  ['/%253fpiko%252Dlink%253d$', '/'],
  ['/%3Fa%3D1%26%70iko-link%3D$%23top', '/%3Fa%3D1'],
  ['/?PIKO-LINK=$', '/'],
  ['/a;piko-link=$', '/a;'],
  ['/%3Fpiko-link%3D$&a%26piko-link%3D$', '/%3Fa'],
])('the token is removed from %s, and from the headers that repeat it', (template, stripped) => {
  const target = template.replaceAll('$', TOKEN)
  const headers = ['Referer', '/', 'Referer', target]
  expect(extractLinkTokens({ target, headers: [...headers, 'X-Original-URI', target] })).toEqual({
    target: stripped,
    headers: ['Referer', '/'],
    linkTokens: { urlToken: TOKEN, cookies: [] },
  })
  expect(extractLinkTokens({ target: '/', headers }).headers).toEqual(['Referer', '/'])
})

test.each([
  '/docs/piko-link',
  '/docs/piko-link=explained',
  '/?q=piko-link%3D',
  '/?my-piko-link=1',
  `/view?url=${encodeURIComponent(`https://a.test/?piko-link=${TOKEN}`)}`,
])('%s is not a share link', (target) => {
  expect(extractLinkTokens({ target, headers: [] }).target).toBe(target)
})
