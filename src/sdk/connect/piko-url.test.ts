import { expect, test } from 'vitest'
import { buildDialUrl, buildListenerUrl, parseProxyUrl, redactUrl } from './piko-url.ts'

test.each([
  ['http://localhost:8001', 'e', 'ws://localhost:8001/piko/v1/upstream/e'],
  ['https://piko.example', 'e', 'wss://piko.example/piko/v1/upstream/e'],
  ['ws://a:1', 'e', 'ws://a:1/piko/v1/upstream/e'],
  ['wss://a:1/', 'e', 'wss://a:1/piko/v1/upstream/e'],
  ['http://a:1/behind/lb', 'e', 'ws://a:1/behind/lb/piko/v1/upstream/e'],
  ['http://a:1/behind/lb/', 'e', 'ws://a:1/behind/lb/piko/v1/upstream/e'],
  ['http://a:1', 'a/b ?#ü', 'ws://a:1/piko/v1/upstream/a%2Fb%20%3F%23%C3%BC'],
])(
  'buildListenerUrl: for server %s and endpoint %s, returns %s',
  (server, endpointId, expected) => {
    expect(buildListenerUrl(server, endpointId).href).toBe(expected)
  },
)

test('buildDialUrl: returns the TCP route', () => {
  expect(buildDialUrl('https://piko.example/lb', 'a b').href).toBe(
    'wss://piko.example/lb/_piko/v1/tcp/a%20b',
  )
})

test.each(['ftp://a', 'localhost:8001', 'a', ''])('buildListenerUrl: rejects %s', (server) => {
  expect(() => buildListenerUrl(server, 'e')).toThrow(
    expect.objectContaining({ code: 'invalid-option', retryable: false }),
  )
})

test.each([
  ['http://piko:8001/a@b', 'http://piko:8001/a@b'],
  ['https://me:secret@piko', 'https://piko'],
  ['https://me:s@cret@piko/x', 'https://piko/x'],
])('redactUrl: turns %s into %s', (url, expected) => {
  expect(redactUrl(url)).toBe(expected)
})

test('parseProxyUrl: accepts http and https URLs, and keeps invalid input out of its error', () => {
  expect(parseProxyUrl('http://me:secret@proxy:3128').host).toBe('proxy:3128')
  for (const text of ['socks5://me:secret@proxy', 'me:secret@proxy:3128', '']) {
    expect(() => parseProxyUrl(text)).toThrow(
      expect.objectContaining({
        code: 'invalid-option',
        message: expect.not.stringContaining('secret') as string,
      }),
    )
  }
})
