import { expect, test } from 'vitest'
import { formatStatus } from './request-status.ts'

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
