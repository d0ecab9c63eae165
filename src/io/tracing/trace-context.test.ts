import { expect, test } from 'vitest'
import { parseTraceparent, getTraceParent, withTraceparent } from './trace-context.ts'

const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736'
const SPAN = '00f067aa0ba902b7'
const VALID = `00-${TRACE}-${SPAN}-01`

test.each([
  [VALID, true],
  [`00-${TRACE}-${SPAN}-00`, false],
  [`00-${TRACE}-${SPAN}-03`, true],
  [`00-${TRACE}-${SPAN}-0a`, false],
  [`00-${TRACE}-${SPAN}-0f`, true],
  // A later version may say more behind what is known.
  [`01-${TRACE}-${SPAN}-01-more`, true],
])('traceparent: parses %s', (value, isSampled) => {
  expect(parseTraceparent(value)).toEqual({ traceId: TRACE, spanId: SPAN, isSampled })
})

test.each([
  '',
  'x',
  `ff-${TRACE}-${SPAN}-01`,
  `00-${'0'.repeat(32)}-${SPAN}-01`,
  `00-${TRACE}-${'0'.repeat(16)}-01`,
  `00-${TRACE.toUpperCase()}-${SPAN}-01`,
  `${VALID}-more`,
  `01-${TRACE}-${SPAN}-01more`,
  ` ${VALID}`,
])('traceparent: ignores %j', (value) => {
  expect(parseTraceparent(value)).toBeUndefined()
})

test('traceparent: a request with duplicate headers has no parent span', () => {
  expect(getTraceParent(['Traceparent', VALID])?.traceId).toBe(TRACE)
  expect(getTraceParent(['Traceparent', VALID, 'traceparent', VALID])).toBeUndefined()
})

test('traceparent: replaces the header, and keeps tracestate only within the same trace', () => {
  const head = `GET / HTTP/1.1\r\nTraceParent: old\r\nHost: a\r\nTracestate: a=1\r\n\r\n`
  const context = { traceId: TRACE, spanId: SPAN }
  const line = `GET / HTTP/1.1\r\ntraceparent: ${VALID}\r\nHost: a\r\n`
  expect(withTraceparent(head, context, true)).toBe(`${line}Tracestate: a=1\r\n\r\n`)
  expect(withTraceparent(head, context, false)).toBe(`${line}\r\n`)
})

test.each([
  [`00-${TRACE}-${SPAN}-00`, '01'],
  [`00-${TRACE}-${SPAN}-02`, '03'],
  [`00-${TRACE}-${SPAN}-83`, '83'],
  [`01-${TRACE}-${SPAN}-fe-more`, '03'],
  [`00-${'a'.repeat(32)}-${SPAN}-03`, '01'],
  [`00-${TRACE}-${SPAN}-03-more`, '01'],
])('traceparent: the header that replaces %s has the trace flags %s', (replaced, flags) => {
  const head = `GET / HTTP/1.1\r\nTraceparent: ${replaced}\r\n\r\n`
  const written = withTraceparent(head, { traceId: TRACE, spanId: SPAN }, true)
  expect(written).toContain(`-${SPAN}-${flags}\r\n`)
})
