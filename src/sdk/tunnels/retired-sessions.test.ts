import { expect, test } from 'vitest'
import { RetiredSessions } from './retired-sessions.ts'

test('RetiredSessions: two tunnels of a process may each hold twelve duplicates', () => {
  const holders = new Set()
  const tunnels = Array.from({ length: 3 }, () => new RetiredSessions(holders))
  for (const sessions of tunnels)
    for (let i = 0; i < 13 && sessions.canAddDuplicate; i++) sessions.addDuplicate({ retire() {} })
  expect(tunnels.map(({ duplicateCount }) => duplicateCount)).toEqual([12, 12, 0])
  tunnels[0].goAway()
  expect(tunnels[2].canAddDuplicate).toBe(true)
})
