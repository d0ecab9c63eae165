import { expect, test } from 'vitest'
import { HeaderLogFilter } from './header-log-filter.ts'
import { JsonByteWriter } from './json-bytes.ts'

/** Returns what is logged for a header with this value. */
function shown(name: string, value: string): string | undefined {
  const json = new JsonByteWriter()
  new HeaderLogFilter({ allowList: ['*'], blockList: [] }).write([name, value], json)
  const fields = JSON.parse(Buffer.from(json.bytes).toString()) as Record<string, string[]>
  return Object.values(fields)[0]?.[0]
}

test.each([
  'Authorization',
  'Set-Cookie',
  'X-Api-Key',
  'X-Vault-Token',
  'X-Auth',
  'X-Auth-Key',
  'X-Session-Id',
  'Mcp-Session-Id',
  'Cf-Access-Jwt-Assertion',
  'X-Amzn-Oidc-Accesstoken',
  'X-Amzn-Oidc-Data',
  'Ocp-Apim-Subscription-Key',
  'X-Functions-Key',
  'api_key',
  'apikey',
  'X-AuthToken',
  'X_AUTH_TOKEN',
  'X-SessionId',
  'X-Parse-Master-Key',
  'X-Amz-Server-Side-Encryption-Customer-Key',
  'X-Api-Key-2',
  'X-ClientSecret',
  'X-DB-Passwd',
  'X-GitHub-OTP',
  'X-CSRF',
  'Authentication',
  'X-RateLimit-Bypass-Token',
])('HeaderLogFilter: redacts the value of %s', (name) => {
  expect(shown(name, 's3cret')).toBe('[redacted]')
})

test.each([
  'Content-Type',
  'Idempotency-Key',
  'Sec-WebSocket-Key',
  'Stripe-Signature',
  'WWW-Authenticate',
  'X-Auth-Request-User',
  'X-Author',
  'Access-Control-Allow-Credentials',
  'X-Idempotency-Key',
  'Surrogate-Key',
  'X-Cache-Key',
  'X-RateLimit-Remaining-Tokens',
  'X-Keyboard-Layout',
  'X-Process-Id',
  'Keep-Alive',
])('HeaderLogFilter: logs the value of %s', (name) => {
  expect(shown(name, 'value')).toBe('value')
})

test.each(['Referer', 'Location', 'X-Forwarded-Uri', 'X-Original-URL', 'X-Envoy-Original-Path'])(
  'HeaderLogFilter: logs %s without its query',
  (name) => {
    expect(shown(name, '/a?token=s3cret')).toBe('/a')
  },
)

test.each(['https://me:s3@cret@host/a', 'https://host/a#access_token=s3cret'])(
  'HeaderLogFilter: logs %s without its secret',
  (url) => {
    expect(shown('Location', url)).toBe('https://host/a')
  },
)

const JWT = 'eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbm4ifQ.c2lnbmF0dXJl'

test.each([
  ['X-Upstream', 'Bearer s3cret'],
  ['X-Upstream', 'bearer czNjcmV0=='],
  ['X-Upstream', 'Basic YW5uOnMzY3JldA=='],
  ['X-Identity', JWT],
  ['X-Identity', 'eyJhbGciOiJkaXIiLCJlbmMiOiJBMjU2R0NNIn0..aXY.Y2lwaGVy.dGFn'],
  ['X-Context', `{"user":"v1_${JWT}"}`],
  ['Sec-WebSocket-Protocol', 'bearer, s3cret'],
  ['Sec-WebSocket-Protocol', 'access_token, s3cret'],
  ['Sec-WebSocket-Protocol', 'v4.channel.k8s.io, base64url.bearer.authorization.k8s.io.czNjcmV0'],
  ['Sec-WebSocket-Protocol', 'realtime, openai-insecure-api-key.sk-s3cret'],
  ['Sec-WebSocket-Protocol', 'chat, 0b9c6f5e-4c1d-4f0e-9a57-3f1f4d2f8a11'],
])('HeaderLogFilter: redacts %s: %s by its value', (name, value) => {
  expect(shown(name, value)).toBe('[redacted]')
})

test.each([
  ['WWW-Authenticate', 'Bearer realm="api", error="invalid_token"'],
  ['WWW-Authenticate', 'Basic realm="api"'],
  ['X-Plan', 'Basic Membership'],
  ['Sec-WebSocket-Protocol', 'graphql-transport-ws, actioncable-v1-json, v4.channel.k8s.io'],
  ['Access-Control-Allow-Headers', 'Authorization, X-Api-Key'],
  ['Content-Type', 'text/html;charset=utf-8'],
  ['Origin', 'https://shop.example.com'],
  ['Location', '/cars;color=red/2027'],
])('HeaderLogFilter: logs %s: %s', (name, value) => {
  expect(shown(name, value)).toBe(value)
})

test.each([
  ['Location', '/cart;jsessionid=s3cret?a=1', '/cart;jsessionid=[redacted]'],
  ['Referer', `https://host/reset/${JWT}/form`, 'https://host/reset/[redacted]/form'],
  ['HX-Current-URL', 'https://host/a?token=s3cret', 'https://host/a'],
])('HeaderLogFilter: logs the URL in %s: %s as %s', (name, value, expected) => {
  expect(shown(name, value)).toBe(expected)
})
