import { expect, test } from 'vitest'
import { validateEndpointPattern, validateTenantPattern } from './rule-patterns.ts'

const LONGEST = 'a'.repeat(255)

test.each(['*', 'wiki-*', 'my app', 'a.b', 'a/b', 'db:5432', 'café', '$A', `*${LONGEST}*`])(
  'validateEndpointPattern: accepts %s, which can match an endpoint id',
  (pattern) => expect(validateEndpointPattern(pattern)).toBeUndefined(),
)

test.each([
  ['wiki, www', 'one rule for each'],
  ['wiki,', 'one rule for each'],
  ['https://wiki.example.com/a', 'not a URL'],
  ['https://*.example.com', 'not a URL'],
  ['wiki ', 'blank'],
  ['wiki\nwww', 'control characters'],
  ['${NAME}', 'was not replaced'],
  [`${LONGEST}a`, 'longer than 255 bytes'],
])('validateEndpointPattern: rejects %j', (pattern, error) => {
  expect(validateEndpointPattern(pattern)).toContain(error)
})

test('validateTenantPattern: accepts only patterns that can match a tenant id', () => {
  for (const pattern of ['*', 'A.b_c-1', `${'a'.repeat(64)}*`]) {
    expect(validateTenantPattern(pattern)).toBeUndefined()
  }
  for (const pattern of ['a, b', 'a b', 'a/b', 'https://a', 'é', 'a'.repeat(65)]) {
    expect(validateTenantPattern(pattern)).toBeDefined()
  }
})
