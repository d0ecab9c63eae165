import { expect, test } from 'vitest'
import { createLabelEdit, buildLabelRows } from './label-edit.ts'

const AGENTS = [
  { fleet: 'pumps', site: 'north', old: 'x' },
  { fleet: 'pumps', site: 'south', constructor: 'a, b=c' },
]

test('createLabelEdit: a bulk edit applies only the changed labels to each agent', () => {
  const before = buildLabelRows(AGENTS)
  expect(before.map(({ value }) => value)).toEqual([undefined, 'pumps', undefined, undefined])
  expect(createLabelEdit(before, [...before, { name: '', value: '' }])).toBeUndefined()
  const after = [...before.filter(({ name }) => name !== 'old'), { name: 'tier ', value: '1' }]
  expect([...AGENTS, { fleet: 'changed meanwhile' }].map(createLabelEdit(before, after))).toEqual([
    { fleet: 'pumps', site: 'north', tier: '1' },
    { fleet: 'pumps', site: 'south', constructor: 'a, b=c', tier: '1' },
    { fleet: 'changed meanwhile', tier: '1' },
  ])
})

test.each([
  [{ name: 'site', value: 'b' }, 'two labels are named “site”'],
  [{ name: 'Site', value: 'b' }, 'the name “Site” must'],
  [{ name: '', value: 'b' }, 'the name “” must'],
  [{ name: 'note', value: 'b'.repeat(65) }, 'longer than 64'],
])('createLabelEdit: rejects the invalid label row %j', (row, message) => {
  expect(() => createLabelEdit([], [{ name: 'site', value: 'a'.repeat(64) }, row])).toThrow(message)
})
