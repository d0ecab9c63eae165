import { Buffer } from 'node:buffer'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { AssertionError } from '#std/assert.ts'
import { HeaderDecoder } from './header-decoder.ts'
import { HeaderEncoder } from './header-encoder.ts'
import { STATIC_TABLE } from './static-table.ts'

const LIMITS = { listBytesMax: 10_000_000, fieldsMax: 1000 }

const hexOf = (block: Uint8Array) => Buffer.from(block).toString('hex')

/** The first and the second block for the same field. */
function twice(name: string, value: string) {
  const encoder = new HeaderEncoder()
  return [hexOf(encoder.encode([name, value])), hexOf(encoder.encode([name, value]))]
}

test.each([
  ['authorization', 'Bearer secret'],
  ['authorization', ''],
  ['proxy-authorization', 'Basic secret'],
  ['x-piko-authorization', 'Bearer secret'],
  ['set-cookie', 'a'.repeat(100)],
  ['cookie', 'a'.repeat(19)],
])('HeaderEncoder: %s: %s is never indexed', (name, value) => {
  const [first, second] = twice(name, value)
  expect(first).toMatch(/^1/)
  expect(second).toBe(first)
})

test.each([
  [':path', 9],
  ['content-length', 3],
  ['x-request-id', 36],
  ['a', 3040],
])('HeaderEncoder: %s with a %d-byte value is not added to the table', (name, bytes) => {
  const [first, second] = twice(name, '1'.repeat(bytes))
  expect(first).toMatch(/^0/)
  expect(second).toBe(first)
})

test.each([
  ['cookie', 20],
  ['user-agent', 100],
  ['a', 3039],
])('HeaderEncoder: %s with a %d-byte value encodes to one byte the second time', (name, bytes) => {
  expect(twice(name, '1'.repeat(bytes))[1]).toBe('be')
})

test('HeaderEncoder: a static table field encodes to one byte', () => {
  for (const [at, { name, value }] of STATIC_TABLE.entries()) {
    if (/authorization|cookie/.test(name)) continue
    expect([...new HeaderEncoder().encode([name, value])]).toEqual([0x81 + at])
  }
})

test('HeaderEncoder: a known header name with a new value is encoded as a dynamic table name reference', () => {
  expect(hexOf(new HeaderEncoder().encode(['a', 'b', 'a', 'c']))).toBe('40016101627e0163')
})

test.each([
  [[4096], ''],
  [[0xff_ff_ff_ff], ''],
  [[0], '20'],
  [[30, 10], '2a'],
  [[20, 10, 30], '2a3e'],
  [[0, 65_536], '203fe11f'],
])(
  'HeaderEncoder: the table size changes %j are signalled once, as "%s" (§4.2)',
  (sizes, updates) => {
    const encoder = new HeaderEncoder()
    for (const bytes of sizes) encoder.setTableBytesMax(bytes)
    expect(hexOf(encoder.encode([':method', 'GET']))).toBe(`${updates}82`)
    expect(hexOf(encoder.encode([':method', 'GET']))).toBe('82')
  },
)

test('HeaderEncoder: encoding a header block does not overwrite the previously returned block', () => {
  const encoder = new HeaderEncoder()
  const first = encoder.encode([':method', 'GET'])
  encoder.encode([':method', 'POST'])
  expect(hexOf(first)).toBe('82')
})

test('HeaderEncoder: throws on invalid arguments', () => {
  expect(() => new HeaderEncoder().encode(['a'])).toThrow(AssertionError)
  expect(() => new HeaderEncoder().encode(['a', '\u010A'])).toThrow(AssertionError)
  expect(() => new HeaderEncoder().encode(['cookie', '\u010A'])).toThrow(AssertionError)
  expect(() => new HeaderEncoder().setTableBytesMax(-1)).toThrow(AssertionError)
})

function expectRoundTrip(fields: string[]) {
  const block = new HeaderEncoder().encode(fields)
  expect(new HeaderDecoder(4096).decode(block, LIMITS)).toEqual({ kind: 'fields', fields })
  return block
}

test('HPACK: every byte round-trips through Huffman coding at every bit offset', () => {
  for (let byte = 0; byte < 256; byte++) {
    for (let offset = 0; offset < 8; offset++) {
      const value = 'a'.repeat(20 + offset) + String.fromCharCode(byte, byte)
      expect(expectRoundTrip(['etag', value])[2]).toBeGreaterThan(0x80)
    }
  }
})

test.each([126, 127, 255, 4096, 4097, 16_384, 16_385, 300_000])(
  'HPACK: strings of %d bytes round-trip, with and without Huffman coding',
  (bytes) => {
    expect(expectRoundTrip(['a', 'a'.repeat(bytes)]).length).toBeLessThan(bytes)
    expect(expectRoundTrip(['a', '\u00FF'.repeat(bytes)]).length).toBeGreaterThan(bytes)
  },
)

const text = fc.oneof(
  fc.constantFrom('', 'GET', '200', 'b'.repeat(30), 'c'.repeat(900)),
  fc.string(),
  fc.uint8Array().map((bytes) => String.fromCharCode(...bytes)),
)
const name = fc.oneof(fc.constantFrom(...STATIC_TABLE.map((entry) => entry.name)), text)
const step = fc.record({
  sizes: fc.array(fc.oneof(fc.nat(300), fc.nat(10_000)), { maxLength: 2 }),
  list: fc.array(fc.tuple(name, text), { maxLength: 30, size: 'max' }),
  fieldsMax: fc.nat(60),
})

test('HPACK: header lists round-trip across table size changes and rejected lists', () => {
  fc.assert(
    fc.property(fc.array(step), (steps) => {
      const encoder = new HeaderEncoder()
      const decoder = new HeaderDecoder(4096)
      for (const { sizes, list, fieldsMax } of steps) {
        for (const bytes of sizes) encoder.setTableBytesMax(bytes)
        const fields = list.flat()
        expect(decoder.decode(encoder.encode(fields), { ...LIMITS, fieldsMax })).toEqual(
          list.length > fieldsMax ? { kind: 'too-large' } : { kind: 'fields', fields },
        )
      }
    }),
  )
})
