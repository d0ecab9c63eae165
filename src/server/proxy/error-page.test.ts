import { expect, test } from 'vitest'
import { browserPage } from '#io/net/http/browser-page.ts'
import { ERROR_REPLIES, localReply, requestError } from '#io/net/http/local-reply.ts'
import { negotiateErrorPage } from './error-page.ts'
import { checkErrorTemplate } from './error-template.ts'

const toPage = (reply, template = '') =>
  negotiateErrorPage(reply, ['Sec-Fetch-Mode', 'navigate'], template)

test('every error status has a page', () => {
  for (let status = 400; status < 600; status++) {
    for (const reply of [requestError(status, 'new error'), localReply(status)])
      expect(toPage(reply)).toMatchObject({ status, body: expect.stringContaining('<h1>') })
  }
})

test.each([
  [429, { 'Retry-After': '1' }, { 'Retry-After': '1' }],
  [401, {}, { 'WWW-Authenticate': 'Bearer' }],
  [401, { 'www-authenticate': ['Basic', 'A'] }, { 'www-authenticate': ['Basic', 'A'] }],
  [426, {}, { Connection: 'close, upgrade', Upgrade: 'websocket' }],
  [404, { 'cache-control': 'no-cache' }, {}],
])('a %i page with %j has the headers of the error, each once', (status, headers, expected) => {
  const page = toPage({ ...requestError(status, 'no'), headers })
  expect(page.headers).toEqual({ ...toPage(localReply(400)).headers, ...expected })
})

test('redirects and the denials of a forward auth server are not replaced', () => {
  const denials = ['no', ''].map((body) => localReply(403, {}, Buffer.from(body)))
  for (const reply of [localReply(302), ...denials]) expect(toPage(reply)).toBe(reply)
})

test.each(['', '<p>{{error}}'])(
  'template %j reveals an address only if the JSON does',
  (template) => {
    const failed = { ...ERROR_REPLIES.unreachable, detail: 'dial tcp 10.0.0.7:80' }
    expect(toPage(failed, template).body).not.toContain('10.0.0.7')
    expect(toPage({ ...failed, showsDetail: true }, template).body).toContain('10.0.0.7')
  },
)

test('values are escaped, and are not expanded again', () => {
  const text = `<"$&{{status}}`
  const escaped = '&#60;&#34;$&#38;{{status}}'
  const reply = { ...browserPage({ status: 403, title: text, text, note: text }), requestId: text }
  expect(toPage(reply, '{{title}}{{ message }}{{error}}{{request_id}}{{link}}').body).toBe(
    escaped.repeat(4),
  )
  expect(toPage(reply).body).not.toContain(text)
})

test('a page keeps its link, even if the template has no place for it', () => {
  const reply = browserPage({ status: 403, title: 'a', text: 'b', link: { href: '/c', text: 'd' } })
  expect(toPage(reply, '<p>{{link}}').body).toBe('<p><a href="/c">d</a>')
  expect(toPage(reply, '<p>').body).toContain('<a href="/c">d</a>')
})

test('templates are validated', () => {
  expect(checkErrorTemplate('<style>@media print{p{color:red}}</style>{{ title }}')).toBeUndefined()
  expect(checkErrorTemplate('<p>'.padEnd(65_536))).toBeUndefined()
  expect(checkErrorTemplate('<p>é'.padEnd(65_536))).toContain('larger than 64 KiB')
  expect(checkErrorTemplate('<p>{{request-id}}')).toContain('unknown placeholder {{request-id}}')
  expect(checkErrorTemplate('/etc/piko/error.html')).toContain('error_page_file')
})

test.each([
  [{}, 'ask an administrator for a share link'],
  [{ 'WWW-Authenticate': 'Bearer realm="basic"' }, 'ask an administrator for a share link'],
  [{ 'www-authenticate': ['Bearer', 'Basic realm="a"'] }, 'You must sign in'],
])('a 401 page with %j says what the visitor can do', (headers, text) => {
  expect(toPage({ ...requestError(401, 'no'), headers }).body).toContain(text)
})
