import { expect, test } from 'vitest'
import { browserPage, isPageNavigation } from './browser-page.ts'

const HTML = ['Accept', 'text/html,application/xhtml+xml,*/*;q=0.8']
const NAVIGATION = [...HTML, 'Sec-Fetch-Mode', 'navigate']

test.each([
  ['a page over HTTPS', 'GET', NAVIGATION, true],
  ['a page over HTTP', 'GET', [...HTML, 'Upgrade-Insecure-Requests', '1'], true],
  [
    'a page fetched by a service worker',
    'GET',
    [...HTML, 'Sec-Fetch-Mode', 'same-origin', 'Upgrade-Insecure-Requests', '1'],
    true,
  ],
  ['a same-origin script', 'GET', [...HTML, 'Sec-Fetch-Mode', 'same-origin'], false],
  ['a form', 'POST', NAVIGATION, false],
  ['a script that asks for HTML', 'GET', [...HTML, 'Sec-Fetch-Mode', 'cors'], false],
  ['Java’s HTTP client', 'GET', ['Accept', 'text/html, image/gif, image/jpeg, */*; q=.2'], false],
  ['curl', 'GET', ['Accept', '*/*'], false],
])('detects page navigations: %s', (_, method, fields, expected) => {
  expect(isPageNavigation(method, fields)).toBe(expected)
})

test('all page content is HTML-escaped', () => {
  const text = `"'><script>&`
  const link = { href: text, text }
  const { body } = browserPage({ status: 403, title: text, text, link, note: text })
  expect(body).not.toContain('<script')
  expect(String(body).split('&#34;&#39;&#62;&#60;script&#62;&#38;')).toHaveLength(7)
})
