import { expect, test } from 'vitest'
import { filterTrailers } from './forwarded-trailers.ts'

test('filterTrailers: keeps only headers that are allowed as trailers', () => {
  const names = ['Host', 'Trailer', 'x-piko-forward', 'Transfer-Encoding', 'X-Real-IP', 'X_Host']
  const refused = [
    ...names,
    'Authorization',
    'Content-Length',
    'Remote_Groups',
    'X-Auth-Request-User',
  ].flatMap((name) => [name, 'x'])
  expect(filterTrailers(['X-Sum', '1', ...refused, 'b', '2'])).toEqual(['X-Sum', '1', 'b', '2'])
})
