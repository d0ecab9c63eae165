import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { describeChange } from './describe-change.ts'

const describeAction = (data, subject = 'x') =>
  describeChange({ type: 'admin.action', subject, data })

test('every write operation has a description', () => {
  const { paths } = JSON.parse(readFileSync('docs/reference/openapi.json', 'utf8'))
  const descriptions = Object.values(paths)
    .flatMap((methods) => Object.entries(methods))
    .filter(([method]) => method !== 'get')
    .map(([, { operationId }]) => describeAction({ operation: operationId }))
  expect(descriptions).toContain('deleted rule x')
  expect(descriptions.filter((text) => text.startsWith('called'))).toEqual([])
})

test.each([
  [{ operation: 'putAccessRule', changes: [] }, 'saved rule $&'],
  [{ operation: 'blockEndpoint', target_tenant: 'acme' }, 'blocked endpoint $& in tenant acme'],
  [{ operation: 'deleteTenant', outcome: 'refused' }, 'deleted tenant $& (partly failed)'],
  [{ operation: 'revokeTokens', revoked_sub: 'bob' }, 'revoked tokens matching bob'],
  [{ operation: 'future' }, 'called future $&'],
])('%j reads "%s"', (data, text) => {
  expect(describeAction(data, '$&')).toBe(text)
})
