import { expect, test } from 'vitest'
import { AS_TOLD, outcomeOf } from './scenario.ts'
import { World } from './world.ts'

/** Two processes with one node id: `n2+b` is a second process of n2 at another address. */

test('node ids: a new process cannot take over the id of a live node', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    n2 has shop 1
    agree within 1s
    start n2+b
    n2+b has other 1
    wait 30s
    n1 finds n2 at n2
    n3 routes shop to n2
    n3 routes other nowhere
    agree within 1s
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('node ids: a new process cannot take over the id of the only node in the cluster', () => {
  const outcome = outcomeOf(`
    start n1
    agree within 2s
    start n1+b
    wait 30s
    start n2
    agree within 2s
    n2 finds n1 at n1
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('node ids: a replacement takes over the id once the killed node is declared dead', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    n2 has old 1
    agree within 1s
    crash n2
    start n2+b
    n2+b has new 1
    wait 1s
    n1 finds n2 at n2
    wait 6s
    n1 finds n2 at n2+b
    agree within 1s
    n3 routes old nowhere
    n3 routes new to n2
  `)
  expect(outcome).toBe(AS_TOLD)
})

test.each(['leave n2\n wait 500ms\n crash n2', 'crash n2\n wait 8s', 'crash n2\n wait 3m'])(
  'node ids: a replacement at another address takes over the id immediately after the steps: %s',
  (end) => {
    const outcome = outcomeOf(`
      start n1 n2 n3
      n2 has old 1
      agree within 1s
      ${end}
      start n2+b
      n2+b has new 1
      agree within 1s
      n1 finds n2 at n2+b
    `)
    expect(outcome).toBe(AS_TOLD)
  },
)

test('node ids: when a partition heals, the older of two nodes with the same id keeps it', () => {
  const outcome = outcomeOf(`
    start n1 n2
    n2 has shop 1
    agree within 1s
    cut n1 n2 | n3 n2+b
    start n3 n2+b
    n2+b has other 1
    wait 2m
    n1 finds n2 at n2
    n3 finds n2 at n2+b
    heal
    agree within 5s
    n1 finds n2 at n2
    n3 finds n2 at n2
    n3 routes other nowhere
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('node ids: a suspended node reclaims its id from its replacement when it resumes', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    n2 has shop 1
    agree within 1s
    pause n2
    start n2+b
    wait 20s
    n1 finds n2 at n2+b
    resume n2
    agree within 8s
    n1 finds n2 at n2
    n3 routes shop to n2
  `)
  expect(outcome).toBe(AS_TOLD)
})

// With seeds 147 and 262 the older process hears that it has left before it hears of the younger.
test.each([1, 147, 262])(
  'node ids: when two clusters merge, the older of two processes with the same id keeps ' +
    'it (seed %i)',
  (seed) => {
    const world = new World({ seed, checkers: [] })
    world.start('n1', [])
    const older = world.start('n2', ['n1'])
    world.run(400)
    world.start('n3', [])
    const younger = world.start('n2+b', ['n3'])
    world.run(100 + seed)
    const meeting = world.start('n4', ['n1', 'n3'])
    world.run(12_000)
    expect([older.hasLeft, younger.hasLeft]).toEqual([false, true])
    expect(meeting.table.node('n2')?.gossipAddress).toBe(older.address)
  },
)
