import { expect, test } from 'vitest'
import { dnsQuery, edns, delegated, ZONE } from '#test/support/tls/dns-queries.ts'
import { readResponse, RECORD_TYPE } from '../dns/dns-message.ts'
import { ChallengeZones, MESSAGE_BYTES_MAX, TXT_VALUES_MAX } from './challenge-zones.ts'

const CODES = ['ok', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED']
const TYPES = new Map(Object.entries(RECORD_TYPE).map(([name, type]) => [type, name]))

/** The code, the flags, and the types of the records. */
function ask(query, zones = delegated(new ChallengeZones()), transport = 'udp') {
  const response = zones.respond(query, transport)
  if (response === undefined) return undefined
  const { code, records } = readResponse(response)
  const flags = [response[2] & 4 ? 'aa' : [], response[2] & 2 ? 'tc' : []]
  return [CODES[code], flags, records.map(({ type }) => TYPES.get(type))].flat(2).join(' ')
}

const named = (name) => dnsQuery({ labels: name.split('.') })
const padded = (size) => {
  const data = Buffer.alloc(size - dnsQuery({ additional: [edns()] }).length)
  data.writeUInt16BE(data.length - 4, 2)
  return dnsQuery({ additional: [edns({ data })] })
}
const replaced = (query, at, ...bytes) => query.fill(Buffer.from(bytes), at, at + bytes.length)
const longest = (bytes) =>
  ['a', 'b', 'c'].map((it) => it.repeat(63)).concat('d'.repeat(bytes - 220))

test.each([
  ['a challenge', dnsQuery(), 'ok aa txt'],
  ['a zone without a challenge', named('_acme-challenge.other.test'), 'ok aa soa'],
  ['a name below the zone', named(`a.${ZONE}`), 'NXDOMAIN aa soa'],
  ['a repeated _acme-challenge label', named(`_acme-challenge.${ZONE}`), 'NXDOMAIN aa soa'],
  ['the longest name', named([...longest(255), ZONE].join('.')), 'NXDOMAIN aa soa'],
  ['a longer name', named([...longest(256), ZONE].join('.')), 'FORMERR'],
  ['the name above the zone', named('piko.test'), 'REFUSED'],
  ['a name that ends like the zone', named(`a${ZONE}`), 'REFUSED'],
  ['the challenge of an endpoint', named('_acme-challenge.shop.piko.test'), 'REFUSED'],
  ['a label with a dot', dnsQuery({ labels: ['_acme-challenge.piko', 'test'] }), 'REFUSED'],
  ['the root', dnsQuery({ labels: [] }), 'REFUSED'],
  ['a zone transfer', dnsQuery({ type: RECORD_TYPE.ixfr }), 'REFUSED'],
  ['an update', dnsQuery({ flags: 5 << 11 }), 'NOTIMP'],
  ['a response', dnsQuery({ flags: 0x8000 }), undefined],
  ['a truncated header', dnsQuery().subarray(0, 11), undefined],
  ['a truncated question', dnsQuery().subarray(0, -1), 'FORMERR'],
  ['two questions', replaced(dnsQuery(), 5, 2), 'FORMERR'],
  [
    'a pointer in the question',
    replaced(dnsQuery({ labels: ['a'] }), 12, 0xc0, 4).subarray(0, -1),
    'FORMERR',
  ],
  ['two OPT records', dnsQuery({ additional: [edns(), edns()] }), 'FORMERR opt'],
  [
    'a truncated option',
    dnsQuery({ additional: [edns({ data: Buffer.of(0, 9, 0, 1) })] }),
    'FORMERR opt',
  ],
  ['the largest query', padded(MESSAGE_BYTES_MAX), 'ok aa txt opt'],
  ['a larger query', padded(MESSAGE_BYTES_MAX + 1), 'FORMERR'],
])('ChallengeZones: returns the expected DNS response to %s', (_, query, expected) => {
  expect(ask(query)).toBe(expected)
})

test('ChallengeZones: preserves the letter case of the question and disables caching', () => {
  const query = named('_aCmE-ChaLLenge.PIKO.tesT')
  const response = delegated(new ChallengeZones()).respond(query, 'udp')
  expect(response.subarray(12, query.length)).toEqual(query.subarray(12))
  expect(readResponse(response).records).toMatchObject([{ name: `${ZONE}.`, ttl: 0 }])
})

test('ChallengeZones: sends no negative DNS responses until the challenge records are synced', () => {
  expect(ask(dnsQuery(), new ChallengeZones())).toBe('SERVFAIL')
})

test('ChallengeZones: withdrawing one challenge keeps the other challenges', () => {
  const zones = delegated(new ChallengeZones(), ['one', 'two'])
  zones.removeTxtRecord('one')
  const { records } = readResponse(zones.respond(dnsQuery(), 'udp'))
  expect(records.map(({ data }) => String(data.subarray(1)))).toEqual(['two'])
})

// Each record has 56 bytes, and the header with the question 43.
test.each([
  [8, [], 'udp', 8],
  [9, [], 'udp', 0],
  [8, [edns({ size: 100 })], 'udp', 8],
  [21, [edns({ size: 4_096 })], 'udp', 21],
  [22, [edns({ size: 4_096 })], 'udp', 0],
  [TXT_VALUES_MAX + 1, [edns({ size: 512 })], 'tcp', TXT_VALUES_MAX],
])(
  'ChallengeZones: a response with %i TXT values is truncated only if it exceeds the size ' +
    'limit (%#)',
  (count, additional, transport, sent) => {
    const zones = delegated(
      new ChallengeZones(),
      Array.from({ length: count }, (_, i) => String(i).padEnd(43)),
    )
    const records = sent === 0 ? ' tc' : ' txt'.repeat(sent)
    const expected = `ok aa${records}${' opt'.repeat(additional.length)}`
    expect(ask(dnsQuery({ additional }), zones, transport)).toBe(expected)
  },
)
