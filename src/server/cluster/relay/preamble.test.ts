import fc from 'fast-check'
import { expect, test } from 'vitest'
import { ROUTE_KEY_BYTES_MAX } from '#io/net/endpoint-id.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import {
  decodePreamble,
  encodePreamble,
  PREAMBLE_BYTES_MAX,
  type RelayPreamble,
} from './preamble.ts'

const PLAIN = {
  routeKey: asRouteKey('e'),
  tenantId: '',
  clientAddress: '1.2.3.4',
  kind: 'request',
} as const
const ID = '0123456789abcdef0123456789abcdef'
const TRACE = { traceId: ID, spanId: 'fedcba9876543210' }

test.each([
  [undefined, 0],
  [{ step: 'first', connectionId: ID }, 2],
  [{ step: 'pinned', connectionId: ID }, 3],
  [{ step: 'single' }, 4],
  [{ step: 'over', connectionId: ID }, 5],
] as const)('relay preamble: round-trips the connection pinning state %j', (pinning, kind) => {
  const bytes = encodePreamble({ ...PLAIN, pinning })
  expect(bytes[4]).toBe(kind)
  const read = { kind: 'preamble', preamble: { ...PLAIN, pinning }, byteLength: bytes.length }
  expect(decodePreamble(bytes)).toEqual(read)
  expect(decodePreamble(Buffer.concat([bytes, Buffer.from('GET')]))).toEqual(read)
  for (let length = 0; length < bytes.length; length++) {
    expect(decodePreamble(bytes.subarray(0, length))).toEqual({ kind: 'more' })
  }
})

const name = fc
  .string({ unit: 'grapheme' })
  .filter((text) => Buffer.byteLength(text) <= ROUTE_KEY_BYTES_MAX)
const preambles: fc.Arbitrary<RelayPreamble> = fc.record({
  routeKey: fc.oneof(name, fc.constant('x'.repeat(ROUTE_KEY_BYTES_MAX))).map(asRouteKey),
  tenantId: name,
  clientAddress: fc.oneof(fc.ipV4(), fc.ipV6()),
  kind: fc.constantFrom('request', 'connection'),
  trace: fc.constantFrom(undefined, TRACE),
  verifiedCaller: fc.oneof(name, fc.constantFrom(undefined, `${'€'.repeat(255)}…`)),
  listenerId: fc.constantFrom(undefined, ID),
  proxyHeader: fc.constantFrom(undefined, Uint8Array.of(13, 10, 0), new Uint8Array(52)),
})

test('preamble: carries both the trace context and the listener ID, including on a pinned request', () => {
  const pinning = { step: 'first', connectionId: ID } as const
  const preamble = { ...PLAIN, pinning, trace: TRACE, listenerId: ID.replace('0', 'f') }
  const bytes = encodePreamble(preamble)
  expect(decodePreamble(bytes)).toEqual({ kind: 'preamble', preamble, byteLength: bytes.length })
  expect(decodePreamble(bytes.subarray(0, -1))).toEqual({ kind: 'more' })
})

test('preamble: round-trips any preamble regardless of the bytes that follow', () => {
  fc.assert(
    fc.property(preambles, fc.uint8Array(), (preamble, request) => {
      const encoded = encodePreamble(preamble)
      expect(encoded.length).toBeLessThanOrEqual(PREAMBLE_BYTES_MAX)
      expect(decodePreamble(Buffer.concat([encoded, request]))).toEqual({
        kind: 'preamble',
        preamble,
        byteLength: encoded.length,
      })
      expect(decodePreamble(encoded.subarray(0, -1))).toEqual({ kind: 'more' })
    }),
  )
})

test('preamble: refuses to encode a name that exceeds the length limit', () => {
  const preamble = { tenantId: '', clientAddress: '', kind: 'request' } as const
  const routeKey = asRouteKey('x'.repeat(ROUTE_KEY_BYTES_MAX + 1))
  expect(() => encodePreamble({ ...preamble, routeKey })).toThrow(
    'tenant ID must fit in the preamble',
  )
  expect(() =>
    encodePreamble({ ...preamble, routeKey: asRouteKey(''), tenantId: routeKey }),
  ).toThrow('tenant ID must fit in the preamble')
})

test('preamble: truncates a long client address to 255 bytes', () => {
  const clientAddress = 'a'.repeat(1_000)
  const encoded = encodePreamble({
    routeKey: asRouteKey('e'),
    tenantId: '',
    clientAddress,
    kind: 'request',
  })
  expect(decodePreamble(encoded)).toMatchObject({
    kind: 'preamble',
    preamble: { routeKey: asRouteKey('e'), clientAddress: 'a'.repeat(255) },
  })
})
