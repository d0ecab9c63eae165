import fc from 'fast-check'
import { expect, test } from 'vitest'
import { anyCharacter } from '#test/support/runner/any-character.ts'
import {
  toAsciiJson,
  decodeNetworkHeader,
  encodeNetworkHeader,
  parseNetworkQueryResponse,
  parseNetworkQuery,
  QUERY_SERVICES_MAX,
  ROOT_CAS_CHARACTERS_MAX,
} from './network-header.ts'

const DEFINITION = { key: 'k', id: 'api', target: 'a.test:443', protocol: 'https', host: 'rewrite' }

const decode = (bytes) =>
  decodeNetworkHeader(bytes, (all, start, end) => String.fromCharCode(...all.subarray(start, end)))
const lineOf = (change) => `=request k ${toAsciiJson({ ...DEFINITION, ...change })}\n`

test('network header: round-trips any name and a maximum-size CA bundle, and is decoded only when complete', () => {
  const rootCas = `${'A'.repeat(63)}\n`.repeat(ROOT_CAS_CHARACTERS_MAX / 64)
  fc.assert(
    fc.property(fc.string({ unit: anyCharacter, maxLength: 255 }), (id) => {
      const header = { kind: 'request', key: 'k', definition: { ...DEFINITION, id, rootCas } }
      const bytes = encodeNetworkHeader(header)
      expect(decode(bytes.subarray(0, -1))).toEqual({ kind: 'more' })
      expect(decode(bytes)).toEqual({ kind: 'header', header, byteLength: bytes.length })
    }),
    { numRuns: 5 },
  )
})

test.each([
  '=other k\n',
  '=request\n',
  '=request k {\n',
  lineOf({ key: 'other' }),
  lineOf({ target: '0x7f.1:80' }),
  lineOf({ host: 'a\r\nb: c' }),
  lineOf({ serverName: 'a\r\nb: c' }),
  '='.repeat(2 * ROOT_CAS_CHARACTERS_MAX),
])('network header: rejects malformed input (%#)', (text) => {
  expect(decode(new TextEncoder().encode(text))).toEqual({ kind: 'violation' })
})

test('network query: limits the number of services', () => {
  const question = (count) =>
    toAsciiJson({ wantsList: true, services: Array.from({ length: count }, () => DEFINITION) })
  expect(parseNetworkQuery(question(QUERY_SERVICES_MAX))).toBeDefined()
  expect(parseNetworkQuery(question(QUERY_SERVICES_MAX + 1))).toBeUndefined()
})

test.each(['', '{}', '{"causes":[1]}', '{"causes":[],"allow":[{}]}'])(
  'network query response: rejects %j',
  (text) => {
    expect(parseNetworkQueryResponse(text)).toBeUndefined()
  },
)
