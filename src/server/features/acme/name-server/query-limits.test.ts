import { expect, test } from 'vitest'
import { dnsQuery, framed, delegated } from '#test/support/tls/dns-queries.ts'
import { ChallengeZones, MESSAGE_BYTES_MAX } from './challenge-zones.ts'
import { ANSWERS_PER_SECOND, CONNECTION_QUERIES_MAX, QUERIES_PER_SECOND } from './query-limits.ts'
import { QueryLimits } from './query-limits.ts'

const FROM = { address: '192.0.2.1', port: 5_000 }
const QUERY = dnsQuery()
const ANSWER = delegated(new ChallengeZones()).respond(QUERY, 'tcp')
const times = (count, bytes) => Buffer.concat(Array.from({ length: count }, () => bytes))

test('QueryLimits: over the rate limits, UDP responses are truncated and then dropped, while TCP still works', () => {
  let exceeded = 0
  const limits = new QueryLimits(delegated(new ChallengeZones()), () => exceeded++)
  const sizes = Array.from({ length: QUERIES_PER_SECOND + 1 }, () => {
    return limits.handleDatagram(QUERY, FROM, 0)?.length
  })
  expect(sizes.lastIndexOf(ANSWER.length)).toBe(ANSWERS_PER_SECOND - 1)
  expect(sizes.slice(-2)).toEqual([QUERY.length, undefined])
  expect(exceeded).toBe(sizes.length - ANSWERS_PER_SECOND)
  expect(limits.createStreamReader('')(framed(QUERY), 0).bytes).toEqual(framed(ANSWER))
  expect(limits.handleDatagram(QUERY, FROM, 1_000)).toEqual(ANSWER)
})

test.each([0, 19])('QueryLimits: a datagram from port %i gets no response', (port) => {
  const limits = new QueryLimits(delegated(new ChallengeZones()), () => {})
  expect(limits.handleDatagram(QUERY, { ...FROM, port }, 0)).toBeUndefined()
})

test.each([
  ['pipelined queries', times(CONNECTION_QUERIES_MAX - 1, framed(QUERY)), 31, false],
  ['too many queries', times(CONNECTION_QUERIES_MAX + 1, framed(QUERY)), 32, true],
  [
    'the length of the largest query',
    framed(Buffer.alloc(MESSAGE_BYTES_MAX)).subarray(0, 2),
    0,
    false,
  ],
  ['a greater length', framed(Buffer.alloc(MESSAGE_BYTES_MAX + 1)).subarray(0, 2), 0, true],
  ['a query and an empty message', Buffer.concat([framed(QUERY), Buffer.alloc(2)]), 1, true],
])(
  'QueryLimits: sends the expected responses on a TCP connection with %s',
  (_, sent, answers, isLast) => {
    const read = new QueryLimits(delegated(new ChallengeZones()), () => {}).createStreamReader('')
    expect(read(sent, 0)).toEqual({ bytes: times(answers, framed(ANSWER)), isLast })
  },
)

test('QueryLimits: closes connections that exceed the TCP rate limit', () => {
  const limits = new QueryLimits({ respond: () => ANSWER }, () => {})
  const ends = Array.from({ length: QUERIES_PER_SECOND + 1 }, () => {
    return limits.createStreamReader('')(framed(QUERY), 0).isLast
  })
  expect(ends.indexOf(true)).toBe(QUERIES_PER_SECOND)
})
