import fc from 'fast-check'
import { expect, test } from 'vitest'
import { headerValue } from '#core/http/headers.ts'
import {
  GrpcMessageBuffer,
  BUFFERED_MESSAGE_BYTES_MAX,
  buildGrpcErrorHeaders,
} from './grpc-response-writer.ts'

const LONGEST = BUFFERED_MESSAGE_BYTES_MAX - 5

function message(length: number): Buffer {
  const bytes = Buffer.alloc(5 + length, length)
  bytes[0] = length % 2
  bytes.writeUInt32BE(length, 1)
  return bytes
}

const lengths = fc.array(fc.oneof(fc.nat(9), fc.constantFrom(LONGEST, LONGEST + 1)), {
  maxLength: 6,
})
const sizes = fc.array(
  fc.oneof(fc.integer({ min: 1, max: 12 }), fc.integer({ min: 1, max: 99_999 })),
)

/** How many of the first `count` bytes of these messages may be forwarded. */
function passing(messages: readonly Buffer[], count: number): number {
  let start = 0
  for (const { length } of messages) {
    const isLong = length > BUFFERED_MESSAGE_BYTES_MAX && count >= start + 5
    if (start + length > count) return isLong ? count : start
    start += length
  }
  return start
}

test('forwards complete gRPC messages immediately, and partial messages only if they are large', () => {
  fc.assert(
    fc.property(lengths, sizes, (messageLengths, pieceSizes) => {
      const messages = messageLengths.map(message)
      const body = Buffer.concat(messages)
      const passed: Uint8Array[] = []
      const filter = new GrpcMessageBuffer((bytes) => passed.push(bytes))
      let at = 0
      for (const size of pieceSizes) {
        const piece = body.subarray(at, at + size)
        filter.push(piece)
        at += piece.length
        expect(passed.reduce((sum, { length }) => sum + length, 0)).toBe(passing(messages, at))
      }
      filter.flush()
      expect(Buffer.concat(passed).equals(body.subarray(0, at))).toBe(true)
    }),
  )
})

test('streams a body that is not gRPC-framed without buffering', () => {
  let passed = ''
  const filter = new GrpcMessageBuffer((bytes) => (passed += String(Buffer.from(bytes))))
  for (const piece of ['hel', 'lo', '\0', '\0']) filter.push(Buffer.from(piece))
  expect(passed).toBe('hello\0\0')
})

test.each([
  [502, '14'],
  [401, '16'],
  [429, '8'],
  [504, '4'],
  [421, '2'],
])('buildGrpcErrorHeaders: maps HTTP status %i to grpc-status %s', (status, grpcStatus) => {
  const headers = buildGrpcErrorHeaders({ status, error: '100 % voll: ä', kind: 'request' })
  expect(headerValue(headers, 'grpc-status')).toBe(grpcStatus)
  expect(headerValue(headers, 'grpc-message')).toBe('100 %25 voll: %C3%A4')
})
