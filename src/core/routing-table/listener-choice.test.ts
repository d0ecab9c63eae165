import { expect, test } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { chooseListener, computeTrafficFractions } from './listener-choice.ts'
import type { ListenerTarget } from './listener-table.ts'
import { DEFAULT_TRAITS, type ListenerTraits } from './listener-traits.ts'
import { hashString } from './rendezvous.ts'

const KEYS = Array.from({ length: 10_000 }, (_, i) => hashString(`10.0.${i >> 8}.${i & 255}`))

const RANDOM = seededRandom(1)

const isUsable = (): boolean => true

function listener(id: string, traits: Partial<ListenerTraits> = {}): ListenerTarget {
  return { ...DEFAULT_TRAITS, ...traits, id, hash: hashString(id), nodes: [] }
}

const FIVE = ['a', 'b', 'c', 'd', 'e'].map((digit) => listener(digit.repeat(32)))

function ownersOf(targets: readonly ListenerTarget[]): (string | undefined)[] {
  return KEYS.map((keyHash) => chooseListener(targets, { keyHash, isUsable }, RANDOM)?.id)
}

/** How many requests without a key each listener gets. */
function drawn(targets: readonly ListenerTarget[], count: number): Map<string, number> {
  const random = seededRandom(7)
  const counts = new Map<string, number>()
  for (let i = 0; i < count; i++) {
    const id = chooseListener(targets, { keyHash: undefined, isUsable }, random)?.id ?? ''
    counts.set(id, (counts.get(id) ?? 0) + 1)
  }
  return counts
}

test('chooseListener: distributes affinity keys evenly', () => {
  const owners = ownersOf(FIVE)
  for (const { id } of FIVE) {
    const share = owners.filter((owner) => owner === id).length / KEYS.length
    expect(share).toBeGreaterThan(0.16)
    expect(share).toBeLessThan(0.24)
  }
})

test("chooseListener: removing a listener remaps only that listener's affinity keys", () => {
  const before = ownersOf(FIVE)
  const after = ownersOf(FIVE.slice(1))
  const moved = before.filter((owner, i) => owner !== after[i])
  expect(new Set(moved)).toEqual(new Set([FIVE[0]?.id]))
  expect(moved.length / KEYS.length).toBeLessThan(0.25)
})

test('chooseListener: the order of the listeners does not matter', () => {
  expect(ownersOf(FIVE.toReversed())).toEqual(ownersOf(FIVE))
})

test('chooseListener: distributes requests by weight, with or without an affinity key', () => {
  const targets = [listener('stable', { weight: 90 }), listener('canary', { weight: 10 })]
  const keys = ownersOf(targets).filter((owner) => owner === 'canary').length / KEYS.length
  expect(keys).toBeCloseTo(0.1, 1)
  const requests = (drawn(targets, 10_000).get('canary') ?? 0) / 10_000
  expect(Math.abs(requests - 0.1)).toBeLessThan(0.02)
})

test('computeTrafficFractions: matches how often chooseListener selects each listener', () => {
  const cases = [
    [listener('a', { weight: 90 }), listener('b', { weight: 10 }), listener('c', { priority: 2 })],
    [listener('a', { weight: 0 }), listener('b', { weight: 0 })],
    [listener('a', { weight: 0 }), listener('b', { priority: 100 })],
  ]
  for (const targets of cases) {
    const counts = drawn(targets, 10_000)
    for (const [i, share] of computeTrafficFractions(targets).entries()) {
      const { id } = targets[i] as ListenerTarget
      expect(Math.abs((counts.get(id) ?? 0) / 10_000 - share)).toBeLessThan(0.02)
    }
  }
})

test('chooseListener: prefers the lowest priority number and uses weight 0 as a last resort', () => {
  const targets = [
    listener('drained', { weight: 0 }),
    listener('standby', { priority: 2 }),
    listener('first'),
  ]
  const order = targets.map((_, i) => {
    const gone = new Set(['first', 'standby'].slice(0, i))
    const search = { keyHash: undefined, isUsable: ({ id }: ListenerTarget) => !gone.has(id) }
    return chooseListener(targets, search, RANDOM)?.id
  })
  expect(order).toEqual(['first', 'standby', 'drained'])
  expect(chooseListener(targets, { keyHash: 1, isUsable: () => false }, RANDOM)).toBe(undefined)
})
