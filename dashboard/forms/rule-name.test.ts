import { expect, test } from 'vitest'
import { chooseRuleName } from './rule-name.ts'

const rule = (name, path?) => ({ name, endpoint: 'shop', path })
const choose = (current, subpaths = [], others = []) => {
  const ofEndpoint = subpaths.concat(current ?? [])
  const scope = { endpoint: 'shop', tenant: '', path: '/docs' }
  return chooseRuleName(scope, current, { ofEndpoint, all: [...ofEndpoint, ...others] })
}

test('a name is unused, and sorts before the wider rule and after the rules for subpaths', () => {
  expect(choose(undefined)).toBe('shop-docs')
  expect(choose(undefined, [], [rule('shop-docs')])).toBe('shop-docs-2')
  expect(choose(rule('shop'))).toBe('0-shop-docs')
  expect(choose(rule('0-shop'))).toBe('0-0-shop-docs')
  expect(choose(rule('shop'), [rule('hr', '/docs/hr')])).toBe('hr_shop-docs')
})

test('the user is asked if no name fits, or if a rule has the same scope', () => {
  expect(() => choose(rule('0'))).toThrow('sorts before "0"')
  expect(() => choose(rule('docs', '/docs/'))).toThrow('edit that rule')
})
