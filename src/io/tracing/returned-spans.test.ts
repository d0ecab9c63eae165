import { expect, test } from 'vitest'
import { RequestAttributes } from './request-attributes.ts'
import {
  formatServiceCall,
  SPAN_LINE_BYTES_MAX,
  ServiceCallParser,
  type ServiceCall,
  buildAgentSpans,
} from './returned-spans.ts'

const CALL: ServiceCall = {
  parentId: 'b'.repeat(16),
  agentSpanId: '1'.repeat(16),
  serviceSpanId: '2'.repeat(16),
  durationMs: 12.345,
  service: { host: '::1', port: 3000 },
  status: 200,
  error: undefined,
}

test.each([CALL, { ...CALL, status: 0, error: 'connection refused' }])(
  "ServiceCallParser: parses the agent's span report, however it is split into chunks",
  (call) => {
    const line = formatServiceCall(call)
    expect(new ServiceCallParser().push(line)).toEqual(call)
    const inPieces = new ServiceCallParser()
    for (const byte of line.subarray(0, -1)) expect(inPieces.push(Uint8Array.of(byte))).toBe('more')
    expect(inPieces.push(line.subarray(-1))).toEqual(call)
  },
)

test('ServiceCallParser: an error message is truncated and kept on one line', () => {
  const line = formatServiceCall({ ...CALL, error: `é\n${'a'.repeat(5_000)}` })
  expect(line.length).toBeLessThan(SPAN_LINE_BYTES_MAX)
  expect(new ServiceCallParser().push(line)).toEqual({ ...CALL, error: `é ${'a'.repeat(254)}` })
})

const WELL_FORMED = Buffer.from(formatServiceCall(CALL)).toString()

test.each([
  '\n',
  'no line of an agent\n',
  WELL_FORMED.replace('b', 'B'),
  WELL_FORMED.replace('b'.repeat(16), '0'.repeat(16)),
  WELL_FORMED.replace('200', '-1'),
  WELL_FORMED.replace('200', '2000'),
  WELL_FORMED.replace('12345', '1e9'),
  WELL_FORMED.replace('::1', ''),
  WELL_FORMED + WELL_FORMED,
])('ServiceCallParser: rejects the malformed line %j', (text) => {
  expect(new ServiceCallParser().push(Buffer.from(text))).toBeUndefined()
})

test('ServiceCallParser: rejects an unterminated line at the length limit', () => {
  const returned = new ServiceCallParser()
  expect(returned.push(Buffer.alloc(SPAN_LINE_BYTES_MAX, 'a'))).toBe('more')
  expect(returned.push(Buffer.from('a'))).toBeUndefined()
})

test('buildAgentSpans: the service span is a child of the agent span and records the service address', () => {
  const request = { traceId: 'a'.repeat(32), startMs: 1_000, endpointId: 'e', method: 'GET' }
  const [agent, service] = buildAgentSpans(
    { ...CALL, status: 503 },
    request,
    new RequestAttributes(),
  )
  expect(agent).toMatchObject({ name: 'agent', parentId: CALL.parentId, error: 'status 503' })
  expect(service).toMatchObject({
    name: 'service',
    parentId: agent.spanId,
    startMs: 1_000,
    endMs: 1_012.345,
    attributes: { 'server.address': '::1', 'server.port': 3000 },
    sharedAttributes: { 'piko.endpoint': 'e', 'http.response.status_code': 503 },
  })
})
