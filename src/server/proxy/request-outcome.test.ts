import { expect, test } from 'vitest'
import { ERROR_REPLIES, requestError } from '#io/net/http/local-reply.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { EVICTED_RESPONSE, lostStreamReply, TRUNCATED_RESPONSE } from './routing/failure.ts'
import { classifyOutcome, formatStatus } from './request-outcome.ts'

test.each([
  ['a forwarding loop', 'denied', ERROR_REPLIES.loop],
  ['an ambiguous host', 'denied', ERROR_REPLIES.ambiguous],
  ['a flood', 'rate_limited', requestError(429, 'flood')],
  ['an evicted response', 'overloaded', EVICTED_RESPONSE],
  ['a full tunnel buffer', 'overloaded', lostStreamReply(new YamuxError('budget-spent'))],
  ['a truncated response', 'service_unreachable', TRUNCATED_RESPONSE],
  ['a slow request', 'cancelled', ERROR_REPLIES.requestTimeout],
])('%s is %s, even if the response had started', (_name, outcome, reply) => {
  for (const status of [reply.status, 200])
    expect(classifyOutcome({ status, cause: reply.cause ?? 'refused', reply })).toBe(outcome)
})

test('losing the tunnel fails a response, but not a connection that was already counted', () => {
  expect(classifyOutcome({ status: 200, cause: 'tunnel_lost' })).toBe('no_agent')
  expect(classifyOutcome({ status: 101, cause: 'tunnel_lost' })).toBe('succeeded')
})

test.each([
  [{}, 'WebSocket'],
  [{ request_headers: { Upgrade: ['SPDY/3.1'] } }, 'Upgrade'],
  [{ path: '/_piko/v1/tcp/db' }, 'TCP'],
  [{ protocol: 'TCP' }, 'TCP'],
  [{ protocol: 'TLS' }, 'TLS'],
  [{ protocol: 'TCP', status: 502 }, '502'],
])('%j is shown as %s', (fields, text) => {
  const upgrade = { status: 101, path: '/', request_headers: { Upgrade: ['WebSocket'] } }
  expect(formatStatus({ ...upgrade, ...fields })).toBe(text)
})
