import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readValues } from './form-input.ts'
import { findOperation } from './form-operation.ts'

const openApi = JSON.parse(readFileSync('docs/reference/openapi.json', 'utf8'))
const spec = {
  initial: { forward_url: 'http://a/?***', rate: '1/s' },
  fields: { path: { isRequired: true } },
}

test.each([
  ['updateAccessRule', {}, 'change at least one'],
  ['updateAccessRule', { networks: ' , ' }, 'is blank'],
  ['updateAccessRule', { claims: 'groups:' }, 'name: value'],
  ['updateAccessRule', { forward_url: 'http://b/?***' }, 'hidden secret'],
  ['putAccessRule', { name: 'a', endpoint: 'a' }, 'fill in "path"'],
  ['updateTenant', { 'limits.endpoints': '1.5' }, 'whole number'],
  ['updateTenant', { 'auth.rsa_public_key': '-----BEGIN PRIVATE KEY-----' }, 'private key'],
])('%s rejects %j', (id, edits, message) => {
  expect(() => readValues(spec, findOperation(openApi, id), edits)).toThrow(message)
})

test('an update contains only the fields that were changed or cleared', () => {
  const edits = { rate: '', claims: 'a:b: x, y\na:b: z', preflight: '' }
  expect(readValues(spec, findOperation(openApi, 'updateAccessRule'), edits)).toEqual({
    claims: { 'a:b': ['x, y', 'z'] },
    unset: ['rate'],
  })
})
