import { format, inspect } from 'node:util'
import { expect, test } from 'vitest'
import { SecretText } from './secret-text.ts'

const token = new SecretText('hunter2')

test.each([
  ['as a string', String(token)],
  ['when joined', [token, ''].join()],
  ['as JSON', JSON.stringify({ token })],
  ['when inspected', inspect({ nested: { token } }, { showHidden: true, depth: 9 })],
  ['when formatted', format('%s %j %o', token, token, token)],
  ['in Object.entries', JSON.stringify(Object.entries(token))],
  ['when copied', JSON.stringify(Object.assign({}, token))],
])('a secret is masked %s', (_, shown) => {
  expect(shown).not.toContain('hunter2')
})

test('only reveal() returns the secret', () => {
  expect(token.reveal()).toBe('hunter2')
  expect([token.isSet, new SecretText('').isSet]).toEqual([true, false])
})
