import { expect, test } from 'vitest'
import { hasMajority } from './registrar.ts'

const STATES = {
  '+': { status: 'reachable', isLeaving: false },
  '-': { status: 'unreachable', isLeaving: false },
  x: { status: 'unreachable', isLeaving: true },
}

test.each([
  ['+', true],
  ['-++', true],
  ['+--', false],
  ['+-', true],
  ['-+', false],
  ['xx+', true],
])('hasMajority: of the nodes %s is %s', (signs, expected) => {
  const nodes = signs.split('').map((sign, i) => Object.assign({ id: `n${i}` }, STATES[sign]))
  expect(hasMajority(nodes)).toBe(expected)
})
