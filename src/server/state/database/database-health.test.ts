import { expect, test } from 'vitest'
import { DatabaseHealth } from './database-health.ts'

/** Each character is one attempt per second, and `x` is a failure. */
test.each([
  ['a brief failure raises no problem', '.xxx.......xx...', '                '],
  ['an outage raises a problem until it ends', '.xxxxxxx......', '      !!!!!!  '],
  ['flapping keeps the problem active', 'xxxxxx..x...x.....', '     !!!!!!!!!!!! '],
])('DatabaseHealth: %s', (_, attempts, expected) => {
  const health = new DatabaseHealth()
  const seen = Array.from(attempts, (attempt, second) => {
    if (attempt === 'x') health.recordFailure(new Error('down'), 'db/piko', second * 1_000)
    else health.recordSuccess(second * 1_000)
    return health.problem === undefined ? ' ' : '!'
  })
  expect(seen.join('')).toBe(expected)
})
