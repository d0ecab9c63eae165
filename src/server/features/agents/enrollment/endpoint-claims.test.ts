import fc from 'fast-check'
import { expect, test } from 'vitest'
import { matchesEndpointPattern } from '#io/auth/tokens/grant.ts'
import { EndpointClaims } from './endpoint-claims.ts'

const pattern = fc.stringMatching(/^[ab-]{1,6}\*?$/)

/** If any id matches both, the longer of their prefixes does. */
function overlap(one: string, other: string): boolean {
  const ids = [one, other].map((each) => each.replace('*', ''))
  return ids.some((id) => matchesEndpointPattern(one, id) && matchesEndpointPattern(other, id))
}

test('EndpointClaims: agrees with a brute-force implementation as patterns are added and deleted', () => {
  const step = fc.tuple(fc.constantFrom('add', 'delete', 'ask'), pattern, fc.nat())
  fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const [claims, held] = [new EndpointClaims(), [] as string[]]
      for (const [verb, text, at] of steps) {
        if (verb === 'add' && held.push(text)) claims.add(text)
        if (verb === 'delete') held.splice(at % held.length, 1).forEach((one) => claims.delete(one))
        expect(claims.overlaps(text)).toBe(held.some((other) => overlap(text, other)))
      }
    }),
  )
})

test('EndpointClaims: supports adding a large batch of endpoint patterns', () => {
  const claims = new EndpointClaims()
  for (const site of ['south', 'north']) {
    for (let i = 999; i >= 0; i--) claims.add(`${site}-${i}`)
    claims.delete(`${site}-999`)
    expect(claims.overlaps(`${site}-99*`)).toBe(true)
    expect(claims.overlaps(`${site}-999*`)).toBe(false)
  }
  expect(claims.overlaps('south-5*')).toBe(true)
})
