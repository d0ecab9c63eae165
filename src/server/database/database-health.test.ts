import { expect, test } from 'vitest'
import { DatabaseHealth } from './database-health.ts'

/** One attempt a second: `x` fails. */
test.each([
  ['a blip raises no problem', '.xxx.......xx...', '                '],
  ['an outage raises one, until it is over', '.xxxxxxx......', '      !!!!!!  '],
  ['a database that comes and goes keeps it', 'xxxxxx..x...x.....', '     !!!!!!!!!!!! '],
])('DatabaseHealth: %s', (_, attempts, expected) => {
  const health = new DatabaseHealth()
  const seen = Array.from(attempts, (attempt, second) => {
    if (attempt === 'x') health.failed(new Error('down'), 'db/piko', second * 1_000)
    else health.succeeded(second * 1_000)
    return health.fault === undefined ? ' ' : '!'
  })
  expect(seen.join('')).toBe(expected)
})
