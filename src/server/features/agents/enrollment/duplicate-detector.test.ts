import { expect, test } from 'vitest'
import { EventBus } from '../../../events/event-bus.ts'
import { DuplicateDetector } from './duplicate-detector.ts'

test.each([
  ['aabbc', 0],
  ['aba', 1],
  ['abcabcabc', 1],
])('DuplicateDetector: tokens for the machines %s raise %i events', (machines, count) => {
  const [events, subjects] = [new EventBus('n1'), []]
  events.subscribe(({ tenantId, subject }) => subjects.push([tenantId, subject]))
  const duplicates = new DuplicateDetector({ events, logger: { child: () => ({ warn() {} }) } })
  for (const machine of machines) duplicates.note({ key: 'acme/pump-1', machine, address: '' }, 0)
  expect(subjects).toEqual(Array.from({ length: count }, () => ['acme', 'pump-1']))
})
