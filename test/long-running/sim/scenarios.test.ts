import { expect, test } from 'vitest'
import { AS_TOLD, outcomeOf } from './scenario.ts'

test('cluster: all nodes route an endpoint to the node that has its upstream, until the upstream disconnects', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    n1 has shop 2
    agree within 1s
    n2 routes shop to n1
    n3 routes shop to n1
    n1 has shop 0
    agree within 1s
    n2 routes shop nowhere
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: a crashed node is detected within 6 s, and permanently forgotten within 2 min', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3 n4 n5
    n5 has shop 1
    agree within 2s
    crash n5
    wait 6s
    n1 holds n5 unreachable
    n4 routes shop nowhere
    wait 114s
    n1 holds n5 unknown
    n4 holds n5 unknown
    wait 3m
    n2 holds n5 unknown
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: a restart with the same id replaces the old state immediately', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    n3 has old 1
    agree within 1s
    restart n3
    n3 has new 1
    agree within 1s
    n1 routes old nowhere
    n1 routes new to n3
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: a node that was suspended while a peer died does not resurrect that peer', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    n2 has shop 1
    agree within 1s
    pause n3
    crash n2
    wait 30m
    n1 holds n2 unknown
    resume n3
    wait 3s
    n1 holds n2 unknown
    agree within 10s
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: converges after a partition that outlasts the tombstone TTL', () => {
  const outcome = outcomeOf(`
    start n1 n2
    n1 has shop 1
    agree within 1s
    cut n1 | n2
    wait 70m
    n2 routes shop nowhere
    heal
    agree within 5s
    n2 routes shop to n1
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: a node that receives no packets does not cause its peers to be marked unreachable', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3 n4
    n1 has shop 1
    agree within 1s
    silence n2 n3 n4 > n1
    wait 2m
    n2 holds n3 reachable
    n3 holds n4 reachable
    heal
    agree within 5s
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: heartbeats propagate through other nodes when the direct path is down', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    n3 has shop 1
    agree within 1s
    cut n1 | n3
    wait 3m
    n1 holds n3 reachable
    n3 holds n1 reachable
    n1 routes shop to n3
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: a node that joins after a peer died never learns about that peer', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    agree within 1s
    crash n3
    wait 10s
    start n4
    agree within 1s
    n4 holds n3 unknown
    wait 2m
    n4 holds n3 unknown
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: a node that left gracefully keeps the status "left", and its id can rejoin', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    n3 has shop 1
    agree within 1s
    leave n3
    wait 1s
    n1 holds n3 left
    n2 routes shop nowhere
    crash n3
    wait 30s
    n1 holds n3 left
    start n3
    agree within 1s
    n1 holds n3 reachable
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: converges and detects failures with 50 % packet loss', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3 n4 n5
    agree within 5s
    lose 50 %
    n1 has shop 1
    agree within 4s
    crash n5
    wait 15s
    n1 holds n5 unreachable
    n1 holds n4 reachable
  `)
  expect(outcome).toBe(AS_TOLD)
})

test('outcomeOf: reports a failed scenario assertion with its time, and throws on an unknown step', () => {
  const outcome = outcomeOf('start n1\nwait 2s\nn1 holds n2 reachable')
  expect(outcome).toBe('n1 holds n2 reachable at 2000.0 ms: it is unknown')
  expect(() => outcomeOf('dance n1')).toThrow('no such sentence')
})

test('cluster: a snapshot that is too large for a packet is fetched over a stream', () => {
  const outcome = outcomeOf(
    `
    start n1 n2
    agree within 1s
    cut n1 | n2
    n1 serves 120 endpoints
    n1 has brief 1
    n1 has brief 0
    wait 3s
    heal
    agree within 3s
  `,
    { config: { keyTombstoneTtlMs: 1_000, packetsPerAnswerMax: 1 } },
  )
  expect(outcome).toBe(AS_TOLD)
})

test('cluster: stale packets buffered by a suspended node do not resurrect a dead node', () => {
  const outcome = outcomeOf(`
    start n1 n2 n3
    agree within 1s
    pause n3
    wait 3s
    crash n2
    wait 70s
    n1 holds n2 unknown
    start n4
    cut n1 | n3
    resume n3
    wait 2s
    n4 holds n2 unknown
  `)
  expect(outcome).toBe(AS_TOLD)
})
