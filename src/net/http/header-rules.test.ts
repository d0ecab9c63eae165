import { expect, test } from 'vitest'
import { HeaderRules } from './header-rules.ts'

test('HeaderRules: a value is sent without its outer blanks', () => {
  const rules = new HeaderRules({ set: [['a', ' b c\t']], setFromFile: [], remove: [] }, () => {})
  expect(rules.apply([])).toEqual(['a', 'b c'])
})
