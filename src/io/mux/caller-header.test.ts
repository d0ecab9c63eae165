import { expect, test, vi } from 'vitest'
import { decodeCallerHeader, encodeCallerHeader, readCallerHeader } from './caller-header.ts'

test.each([
  ['€'.repeat(255), '€'.repeat(255)],
  ['€'.repeat(256), `${'€'.repeat(255)}…`],
  ['😀'.repeat(200), `${'😀'.repeat(127)}…`],
  [' a\r\n"\0\ud800', ' a\r\n"\0\ufffd'],
])('caller header: carries any name, up to the limit (%#)', (name, caller) => {
  const bytes = encodeCallerHeader(name)
  expect(decodeCallerHeader(bytes)).toEqual({ caller, byteLength: bytes.length })
})

test('caller header: rejects a length over the limit', () => {
  expect(decodeCallerHeader(Uint8Array.of(3, 0))).toBe('more')
  expect(decodeCallerHeader(Uint8Array.of(3, 1))).toBe('violation')
})

test.each([1, 2, 3, 6])('readCallerHeader: passes on what follows a header split at %i', (at) => {
  const bytes = Buffer.concat([encodeCallerHeader('alice'), Buffer.from('GET')])
  const stream = { hasCallerHeader: true, attach: vi.fn(), consumed: vi.fn(), redeliver: vi.fn() }
  const callers = []
  readCallerHeader(stream, () => callers.push(stream.verifiedCaller))
  const [handler] = stream.attach.mock.lastCall
  handler.data(bytes.subarray(0, at))
  handler.data(bytes.subarray(at))
  expect(callers).toEqual(['alice'])
  expect(stream.redeliver.mock.calls).toEqual([[Buffer.from('GET')]])
  expect(stream.consumed.mock.calls).toEqual([[7]])
})
