import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { BlockReader } from './block-reader.ts'
import { BlockWriter } from './block-writer.ts'
import { HeaderDecoder } from './header-decoder.ts'
import { HeaderEncoder } from './header-encoder.ts'
import { CODE_BITS, CODES } from './huffman-code.ts'
import { STATIC_TABLE } from './static-table.ts'

/** The tables and examples of RFC 7541. The digests are those of the tables in its text. */

const LIMITS = { listBytesMax: 65_536, fieldsMax: 100 }

const hex = (...rows: string[]) =>
  Uint8Array.from(Buffer.from(rows.join('').replaceAll(' ', ''), 'hex'))
const digest = (words: string[]) => createHash('sha256').update(words.join(' ')).digest('hex')

test('HPACK: the static table matches Appendix A', () => {
  expect(digest(STATIC_TABLE.flatMap(({ name, value }) => [name, value]))).toBe(
    '3bfd040481efb6ca90b7e892005db1f1880aa6784626fdd745ec4626a2130e68',
  )
})

test('HPACK: the Huffman code matches Appendix B', () => {
  expect(digest([...CODES].map((code, at) => `${code.toString(16)}/${CODE_BITS[at]}`))).toBe(
    '16f1d57f122b3befd3dd8384643c62296f61f5efa136b710eff7370c3bc9ceba',
  )
})

test.each([
  ['C.1.1', 10, 0x1f, '0a'],
  ['C.1.2', 1337, 0x1f, '1f9a0a'],
  ['C.1.3', 42, 0xff, '2a'],
])('HPACK: encodes and decodes the integer in example %s', (_, value, prefixMask, bytes) => {
  const writer = new BlockWriter(6)
  writer.integer({ pattern: 0, prefixMask }, value)
  expect(writer.finish()).toEqual(hex(bytes))
  expect(new BlockReader(hex(bytes)).integer({ pattern: 0, prefixMask })).toBe(value)
})

const REQUESTS = [
  [
    [':method', 'GET'],
    [':scheme', 'http'],
    [':path', '/'],
    [':authority', 'www.example.com'],
  ].flat(),
  [
    [':method', 'GET'],
    [':scheme', 'http'],
    [':path', '/'],
    [':authority', 'www.example.com'],
    ['cache-control', 'no-cache'],
  ].flat(),
  [
    [':method', 'GET'],
    [':scheme', 'https'],
    [':path', '/index.html'],
    [':authority', 'www.example.com'],
    ['custom-key', 'custom-value'],
  ].flat(),
]
const PLAIN_REQUESTS = [
  hex('8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d'),
  hex('8286 84be 5808 6e6f 2d63 6163 6865'),
  hex('8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65'),
]
const HUFFMAN_REQUESTS = [
  hex('8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff'),
  hex('8286 84be 5886 a8eb 1064 9cbf'),
  hex('8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf'),
]
const REQUESTS_TABLE = [
  ['custom-key', 'custom-value'],
  ['cache-control', 'no-cache'],
  [':authority', 'www.example.com'],
]

const RESPONSES = [
  [
    [':status', '302'],
    ['cache-control', 'private'],
    ['date', 'Mon, 21 Oct 2013 20:13:21 GMT'],
    ['location', 'https://www.example.com'],
  ].flat(),
  [
    [':status', '307'],
    ['cache-control', 'private'],
    ['date', 'Mon, 21 Oct 2013 20:13:21 GMT'],
    ['location', 'https://www.example.com'],
  ].flat(),
  [
    [':status', '200'],
    ['cache-control', 'private'],
    ['date', 'Mon, 21 Oct 2013 20:13:22 GMT'],
    ['location', 'https://www.example.com'],
    ['content-encoding', 'gzip'],
    ['set-cookie', 'foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1'],
  ].flat(),
]
const PLAIN_RESPONSES = [
  hex(
    '4803 3330 3258 0770 7269 7661 7465 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133',
    '2032 303a 3133 3a32 3120 474d 546e 1768 7474 7073 3a2f 2f77 7777 2e65 7861 6d70',
    '6c65 2e63 6f6d',
  ),
  hex('4803 3330 37c1 c0bf'),
  hex(
    '88c1 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3220 474d',
    '54c0 5a04 677a 6970 7738 666f 6f3d 4153 444a 4b48 514b 425a 584f 5157 454f 5049',
    '5541 5851 5745 4f49 553b 206d 6178 2d61 6765 3d33 3630 303b 2076 6572 7369 6f6e',
    '3d31',
  ),
]
const HUFFMAN_RESPONSES = [
  hex(
    '4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6',
    '2d1b ff6e 919d 29ad 1718 63c7 8f0b 97c8 e9ae 82ae 43d3',
  ),
  hex('4883 640e ffc1 c0bf'),
  hex(
    '88c1 6196 d07a be94 1054 d444 a820 0595 040b 8166 e084 a62d 1bff c05a 839b d9ab',
    '77ad 94e7 821d d7f2 e6c7 b335 dfdf cd5b 3960 d5af 2708 7f36 72c1 ab27 0fb5 291f',
    '9587 3160 65c0 03ed 4ee5 b106 3d50 07',
  ),
]
const RESPONSES_TABLE = [
  ['set-cookie', 'foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1'],
  ['content-encoding', 'gzip'],
  ['date', 'Mon, 21 Oct 2013 20:13:22 GMT'],
]

test.each([
  [
    'C.2.1',
    4096,
    [hex('400a 6375 7374 6f6d 2d6b 6579 0d63 7573 746f 6d2d 6865 6164 6572')],
    [['custom-key', 'custom-header']],
    [['custom-key', 'custom-header']],
  ],
  ['C.2.2', 4096, [hex('040c 2f73 616d 706c 652f 7061 7468')], [[':path', '/sample/path']], []],
  [
    'C.2.3',
    4096,
    [hex('1008 7061 7373 776f 7264 0673 6563 7265 74')],
    [['password', 'secret']],
    [],
  ],
  ['C.2.4', 4096, [hex('82')], [[':method', 'GET']], []],
  ['C.3', 4096, PLAIN_REQUESTS, REQUESTS, REQUESTS_TABLE],
  ['C.4', 4096, HUFFMAN_REQUESTS, REQUESTS, REQUESTS_TABLE],
  ['C.5', 256, PLAIN_RESPONSES, RESPONSES, RESPONSES_TABLE],
  ['C.6', 256, HUFFMAN_RESPONSES, RESPONSES, RESPONSES_TABLE],
])(
  'HeaderDecoder: example %s produces the expected header lists and table',
  (_, tableBytes, blocks, lists, table) => {
    const decoder = new HeaderDecoder(tableBytes)
    const decode = (block: Uint8Array) => decoder.decode(block, LIMITS)
    expect(blocks.map(decode)).toEqual(lists.map((fields) => ({ kind: 'fields', fields })))
    const entries = Uint8Array.from(table, (_entry, age) => 0xbe + age)
    expect(decode(entries)).toEqual({ kind: 'fields', fields: table.flat() })
    expect(decode(Uint8Array.of(0xbe + table.length)).kind).toBe('broken')
  },
)

test('HeaderEncoder: the requests in example C.4 encode to the expected bytes', () => {
  const encoder = new HeaderEncoder()
  expect(REQUESTS.map((fields) => encoder.encode(fields))).toEqual(HUFFMAN_REQUESTS)
})
