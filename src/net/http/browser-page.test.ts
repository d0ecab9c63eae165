import { expect, test } from 'vitest'
import { browserPage, negotiateErrorPage, isPageNavigation } from './browser-page.ts'
import { ERROR_REPLIES, renderReply, requestError } from './local-reply.ts'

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

test('API clients get JSON, and browsers get a page with the same status and headers', () => {
  const refusal = { ...requestError(429, 'too many requests'), headers: { 'Retry-After': '1' } }
  expect(negotiateErrorPage(refusal, ['Accept', '*/*'])).toBe(refusal)
  const page = negotiateErrorPage(refusal, NAVIGATION)
  const { headers, body } = renderReply(page)
  expect(page).toMatchObject({ status: 429, error: 'too many requests' })
  expect(headers).toEqual(expect.arrayContaining(['Retry-After', 'text/html; charset=utf-8']))
  expect(String(body)).toContain('429 Too Many Requests: too many requests')
})

test('a 401 page keeps the WWW-Authenticate challenge', () => {
  const refusal = requestError(401, 'missing authorization')
  const basic = { ...refusal, headers: { 'WWW-Authenticate': 'Basic realm="a"' } }
  expect(negotiateErrorPage(refusal, NAVIGATION).headers?.['WWW-Authenticate']).toBe('Bearer')
  expect(negotiateErrorPage(basic, NAVIGATION).headers?.['WWW-Authenticate']).toBe(
    'Basic realm="a"',
  )
})

test('an HTML error page reveals internal addresses only if the JSON error response would', () => {
  const failed = { ...ERROR_REPLIES.unreachable, detail: 'dial tcp 10.0.0.7:80' }
  expect(negotiateErrorPage(failed, NAVIGATION).body).not.toContain('10.0.0.7')
  expect(negotiateErrorPage({ ...failed, showsDetail: true }, NAVIGATION).body).toContain(
    '10.0.0.7',
  )
})

test('all page content is HTML-escaped', () => {
  const text = `"'><script>&`
  const link = { href: text, text }
  const { body } = browserPage({ status: 403, title: text, text, link, note: text })
  expect(body).not.toContain('<script')
  expect(String(body).split('&#34;&#39;&#62;&#60;script&#62;&#38;')).toHaveLength(7)
})
