import { expect, test } from 'vitest'
import { fieldValue } from '../../../http/fields.ts'
import { grpcErrorFields } from './grpc-error.ts'

test.each([
  [502, '14'],
  [401, '16'],
  [429, '8'],
  [504, '4'],
  [421, '2'],
])('buildGrpcErrorHeaders: maps HTTP status %i to grpc-status %s', (status, grpcStatus) => {
  const fields = grpcErrorFields({ status, error: '100 % voll: ä', kind: 'request' })
  expect(fieldValue(fields, 'grpc-status')).toBe(grpcStatus)
  expect(fieldValue(fields, 'grpc-message')).toBe('100 %25 voll: %C3%A4')
})
