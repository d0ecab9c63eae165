import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import fc from 'fast-check'
import { readResponse } from '#server/features/acme/dns/dns-message.ts'
import { ChallengeZones } from '#server/features/acme/name-server/challenge-zones.ts'
import { QueryLimits } from '#server/features/acme/name-server/query-limits.ts'
import {
  dnsQuery as write,
  edns,
  framed,
  delegated,
  ZONE,
} from '../../../support/tls/dns-queries.ts'
import { cuts, damaged, mostly, pieces } from '../damage.ts'
import { fuzzTarget } from '../fuzz-target.ts'

const bytes = (maxLength: number) => fc.uint8Array({ maxLength }).map((it) => Buffer.from(it))
const label = fc.oneof(
  fc.constantFrom('a', '*', '.', '_acme-challenge', '_acme-challenge.piko', 'x'.repeat(63)),
  bytes(20).map((it) => it.toString('latin1')),
)
const labels = fc
  .tuple(
    fc.oneof(fc.constant([]), fc.array(label, { maxLength: 5 })),
    fc.mixedCase(fc.constantFrom(ZONE, ZONE, '_acme-challenge.other.test', 'piko.test', 'test')),
  )
  .map(([first, rest]) => first.concat(rest.split('.')))
const options = fc.record({
  size: fc.nat(65_535),
  version: mostly(fc.constant(0), fc.nat(65_535)),
  flags: fc.nat(65_535),
  data: mostly(fc.constant(Buffer.of()), bytes(20)),
})
const query = fc.record({
  labels,
  type: mostly(fc.constantFrom(16, 16, 1, 2, 6, 41, 251, 252, 255, 257), fc.nat(65_535)),
  flags: mostly(fc.nat(0x7ff), fc.nat(65_535)),
  additional: mostly(
    fc.array(options.map(edns), { maxLength: 1 }),
    fc.array(options.map(edns), { maxLength: 5 }),
  ),
})
const message = mostly(damaged(query.map(write)), bytes(1_500)).map((it) => Buffer.from(it))

const zones = delegated(
  new ChallengeZones(),
  Array.from({ length: 12 }, (_, i) => String(i).padEnd(43)),
)
/** The zone's name as a query has it. */
const WIRE_ZONE = write().subarray(12, -4).toString('latin1')

function checkDatagram(sent: Buffer): void {
  const [whole, truncated] = [zones.respond(sent, 'udp'), zones.respond(sent, 'truncated')]
  const isQuery = sent.length >= 12 && sent[2]! < 0x80
  assert.deepEqual([whole !== undefined, truncated !== undefined], [isQuery, isQuery])
  if (whole === undefined || truncated === undefined) return
  assert.ok(truncated.length <= sent.length, 'beyond the rate nothing is amplified')
  assert.ok(whole.length <= (whole.readUInt16BE(10) === 0 ? 512 : 1_232))
  for (const response of [whole, truncated]) {
    const { records } = readResponse(response)
    assert.equal(response.readUInt16BE(0), sent.readUInt16BE(0))
    assert.equal(response.readUInt16BE(2) & 0x80f0, 0x8000, 'a response, and no recursion')
    const question = response.subarray(12, records[0]?.start)
    assert.deepEqual(question, sent.subarray(12, 12 + question.length))
    for (const { type, name } of records) {
      assert.match(name, type === 41 ? /^\.$/ : /^_acme-challenge\.(piko|other)\.test\.$/)
      if (type === 16)
        assert.equal(question.subarray(0, -4).toString('latin1').toLowerCase(), WIRE_ZONE)
    }
  }
}

/** What a connection sends back for these pieces. */
function streamed(all: readonly Uint8Array[]): Buffer {
  const read = new QueryLimits(zones, () => {}).createStreamReader('')
  const written: Buffer[] = []
  for (const piece of all) {
    const reply = read(Buffer.from(piece), 0)
    written.push(reply.bytes)
    if (reply.isLast) break
  }
  return Buffer.concat(written)
}

/**
 * The name server of `acme.dns.bind_addr`. Any bytes get a well-formed response or none, only a
 * question for the zone gets its challenges, and the cuts of a stream change nothing.
 */
export const dnsQuery = fuzzTarget(
  'dns-query',
  fc.record({ messages: fc.array(message, { minLength: 1, maxLength: 8 }), sizes: cuts }),
  ({ messages, sizes }) => {
    messages.forEach(checkDatagram)
    const stream = Buffer.concat(messages.map(framed))
    assert.deepEqual(streamed(pieces(stream, sizes)), streamed([stream]))
    // Without lengths, the stream is arbitrary bytes.
    assert.deepEqual(streamed(messages), streamed([Buffer.concat(messages)]))
  },
)
