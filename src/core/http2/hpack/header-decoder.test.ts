import { Buffer } from 'node:buffer'
import { expect, onTestFinished, test, vi } from 'vitest'
import { HeaderDecoder } from './header-decoder.ts'
import { HeaderEncoder } from './header-encoder.ts'

const LIMITS = { listBytesMax: 65_536, fieldsMax: 100 }
const TOO_LARGE = { kind: 'too-large' }

const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex')
const list = (...fields: string[]) => ({ kind: 'fields', fields })

/** `a: b` and `c: d` enter the table with 34 bytes each. */
const ADD_AB = '40 0161 0162'
const ADD_CD = '40 0163 0164'

function decoding(tableBytes = 4096) {
  const decoder = new HeaderDecoder(tableBytes)
  return (block: string, limits = {}) => decoder.decode(hex(block), { ...LIMITS, ...limits })
}

const ERRORS = [
  ['§2.3.3 an index out of range', 'be', 'invalid HPACK table index 62'],
  ['§2.3.3 a name index out of range', '7e 00', 'invalid HPACK table index 62'],
  ['§2.3.3 a never-indexed name out of range', '1f2f 00', 'invalid HPACK table index 62'],
  [
    '§4.2 a size update after a field',
    '82 20',
    'a table size update must precede all header fields',
  ],
  ['§5.1 the largest integer as an index', 'ff 80ffffff0f', 'invalid HPACK table index 4294967295'],
  ['§5.1 an integer beyond 32 bits', 'ff 81ffffff0f', 'an integer is too large'],
  ['§5.1 an integer with too many zeros', '0f 808080808000 00', 'an integer is too large'],
  ['§5.1 a truncated integer', 'ff 80', 'the header block is truncated in a field'],
  ['§5.2 a missing name', '40', 'the header block is truncated in a field'],
  ['§5.2 a missing value', '41', 'the header block is truncated in a field'],
  ['§5.2 a truncated string', '01 02 61', 'the header block is truncated in a string'],
  ['§5.2 a string of 4 GB', '01 ff80ffffff0f', 'the header block is truncated in a string'],
  ['§5.2 a padding of 8 bits', '01 82 f8ff', 'a Huffman string has invalid padding'],
  ['§5.2 a padding with a zero', '01 81 1e', 'a Huffman string has invalid padding'],
  ['§5.2 EOS at the end', '01 84 ffffffff', 'a Huffman string contains EOS'],
  ['§5.2 EOS before a symbol', '01 85 fffffffc7f', 'a Huffman string contains EOS'],
  ['§6.1 index 0', '80', 'invalid HPACK table index 0'],
  ['§6.3 a size beyond the setting', '3fe21f', 'a table size of 4097 exceeds the limit of 4096'],
]

test.each(ERRORS)(
  'HeaderDecoder: %s is a compression error, even after a limit is exceeded',
  (_, block, reason) => {
    expect(decoding()(block)).toEqual({ kind: 'broken', reason })
    expect(decoding()(block, { listBytesMax: 0 })).toEqual({ kind: 'broken', reason })
  },
)

test('HeaderDecoder: all blocks after a compression error fail too', () => {
  const decode = decoding()
  const first = decode('80')
  expect(decode('82')).toEqual(first)
})

test.each([
  ['an empty block', '', []],
  ['a size update alone, at the setting', '3fe11f', []],
  ['two size updates', '20 3fe11f 82', [':method', 'GET']],
  ['empty strings', '00 00 80', ['', '']],
  ['a padding of 7 bits', '01 84 18c631ff', [':authority', 'aaaaa']],
  ['an integer with redundant zeros', '0f 8080808000 00', ['accept-charset', '']],
  ['repeated fields', `${ADD_AB} ${ADD_AB} bf`, ['a', 'b', 'a', 'b', 'a', 'b']],
  ['bytes that HTTP forbids', '00 0141 04 000d80ff', ['A', '\0\r\u0080\u00FF']],
])('HeaderDecoder: accepts %s', (_, block, fields) => {
  expect(decoding()(block)).toEqual(list(...fields))
})

test('HeaderDecoder: a dynamic table that fits exactly keeps its entries, and a table one byte smaller evicts the oldest', () => {
  expect(decoding(68)(`${ADD_AB} ${ADD_CD} bf`)).toEqual(list('a', 'b', 'c', 'd', 'a', 'b'))
  expect(decoding(67)(`${ADD_AB} ${ADD_CD} bf`).kind).toBe('broken')
})

test('HeaderDecoder: a size update evicts entries (§4.3)', () => {
  const decode = decoding()
  decode(`${ADD_AB} ${ADD_CD}`)
  expect(decode('3f03 3fe11f be')).toEqual(list('c', 'd'))
  expect(decode('bf').kind).toBe('broken')
})

test('HeaderDecoder: an entry may take its name from the entry that it evicts (§4.4)', () => {
  expect(decoding(34)(`${ADD_AB} 7e 0178 be`)).toEqual(list('a', 'b', 'a', 'x', 'a', 'x'))
})

test.each([
  [65_536, list('a', 'xy')],
  [0, TOO_LARGE],
])(
  'HeaderDecoder: an oversized entry empties the dynamic table (header list limit %d)',
  (listBytesMax, result) => {
    const decode = decoding(34)
    decode(ADD_AB)
    expect(decode('7e 027879', { listBytesMax })).toEqual(result)
    expect(decode('be').kind).toBe('broken')
  },
)

test.each([
  ['indexed', '82 82', 84],
  ['plain', '82 00 0161 0162', 76],
  ['Huffman', '82 01 84 18c631ff', 89],
])(
  'HeaderDecoder: accepts a list exactly at its limits when the last field is %s',
  (_, block, bytes) => {
    expect(decoding()(block, { listBytesMax: bytes, fieldsMax: 2 }).kind).toBe('fields')
    expect(decoding()(block, { listBytesMax: bytes - 1 })).toEqual(TOO_LARGE)
    expect(decoding()(block, { fieldsMax: 1 })).toEqual(TOO_LARGE)
  },
)

test('HeaderDecoder: the dynamic table stays in sync after a header list exceeds a limit', () => {
  const decode = decoding()
  expect(decode(`82 ${ADD_AB} 00 0178 0178 ${ADD_CD}`, { fieldsMax: 1 })).toEqual(TOO_LARGE)
  expect(decode('be bf')).toEqual(list('c', 'd', 'a', 'b'))
})

test('HeaderDecoder: allocates no strings for an HPACK bomb that exceeds a limit', () => {
  const decoder = new HeaderDecoder(4096)
  decoder.decode(new HeaderEncoder().encode(['a', 'b'.repeat(3000)]), LIMITS)
  const literals = new HeaderEncoder().encode(['etag', 'a'.repeat(9000), 'etag', '~'.repeat(9000)])
  const block = Buffer.concat([Buffer.alloc(100_000, 0xbe), literals])
  const built = vi.spyOn(String, 'fromCharCode')
  onTestFinished(() => built.mockRestore())
  const decoded = decoder.decode(block, LIMITS)
  const strings = built.mock.calls.length
  expect([decoded, strings]).toEqual([TOO_LARGE, 0])
})
