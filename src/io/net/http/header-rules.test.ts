import { expect, test } from 'vitest'
import { HeaderRules } from './header-rules.ts'

test('HeaderRules: trims whitespace around a value', () => {
  const rules = new HeaderRules({ set: [['a', ' b c\t']], setFromFile: [], remove: [] }, () => {})
  expect(rules.apply([])).toEqual(['a', 'b c'])
})
