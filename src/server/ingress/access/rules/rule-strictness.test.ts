import { expect, test } from 'vitest'
import { buildFallbackRule, isStricter } from './rule-strictness.ts'

const compare = (...settings) => {
  const [a, b] = settings.map((fields) => Object.assign(buildFallbackRule(true), fields))
  return [isStricter(a, b), isStricter(b, a)]
}

test.each([
  [{ allow: [] }, {}],
  [{}, { allow: ['public'], rate: '1/h' }],
  [{}, { allow: ['token', 'login'] }],
  [{}, { preflight: true }],
  [{ rate: '100/m' }, { rate: '2/s' }],
  [{ networks: ['10.0.0.0/8'] }, {}],
  [{ networks: ['10.0.0.0/16', '10.2.3.4'] }, { networks: ['10.0.0.0/8'] }],
  [{ networks: ['::/0'] }, {}],
  [{ networks: ['fd00::/64'] }, { networks: ['fd00::/8'] }],
  [{ claims: ['a: b'] }, {}],
  [{ claims: ['a: b'] }, { claims: ['a: b', 'a: c'] }],
  [{ claims: ['email: ann@a.test'] }, { claims: ['email: *@a.test'] }],
  [{ allow: ['oauth'], scopes: ['a'] }, { allow: ['oauth'] }],
  [{ allow: ['oauth'] }, { allow: ['oauth'], audiences: ['a'] }],
])('%j is stricter than %j, and not the reverse', (a, b) => {
  expect(compare(a, b)).toEqual([true, false])
  expect(compare(a, a)).toEqual([false, false])
})

test.each([
  [{ allow: ['login'] }, {}],
  [{ allow: ['public'], networks: ['10.0.0.0/8'] }, {}],
  [
    { allow: ['basic'], usersFile: 'a' },
    { allow: ['basic'], usersFile: 'b' },
  ],
  [
    { allow: ['forward'], forwardUrl: 'a' },
    { allow: ['forward'], forwardUrl: 'b' },
  ],
])('%j and %j each deny a caller that the other admits', (a, b) => {
  expect(compare(a, b)).toEqual([true, true])
})
