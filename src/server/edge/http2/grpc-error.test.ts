import { expect, test } from 'vitest'
import { headerValue } from '../../../http/headers.ts'
import { buildGrpcErrorHeaders } from './grpc-error.ts'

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
