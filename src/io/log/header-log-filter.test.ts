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
