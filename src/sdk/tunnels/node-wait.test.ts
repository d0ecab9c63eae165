import { expect, test } from 'vitest'
import { NodeWait } from './node-wait.ts'
import type { NodeWaiter } from './node-wait.ts'

/**
 * A fake waiting tunnel. `told` records each reported node count, or 0 for "nodes are reachable".
 */
function waiter(siblingCount = 1): NodeWaiter & { readonly told: number[] } {
  const told: number[] = []
  return {
    siblingCount,
    told,
    found: (nodeCount) => void told.push(nodeCount),
    reachable: () => void told.push(0),
  }
}

test('NodeWait: a single tunnel dials every 1 to 3 s', () => {
  expect(new NodeWait(() => 0).begin(waiter())).toBe(1_000)
  expect(new NodeWait(() => 0.999).begin(waiter())).toBeLessThanOrEqual(3_000)
})

test('NodeWait: a thousand tunnels together dial five times per second', () => {
  const wait = new NodeWait(() => 0.5)
  const delays = Array.from({ length: 1_000 }, () => wait.begin(waiter()))
  expect(delays.at(-1)).toBe(200_000)
})

test('NodeWait: notifies each waiting tunnel once when a node joins', () => {
  const wait = new NodeWait()
  const [staying, gone] = [waiter(), waiter()]
  wait.begin(staying)
  wait.begin(gone)
  wait.end(gone)
  wait.found(2)
  wait.found(2)
  expect([staying.told, gone.told]).toEqual([[2], []])
})

test('NodeWait: tunnels keep waiting while their siblings cover every node', () => {
  const wait = new NodeWait()
  const [second, third] = [waiter(1), waiter(2)]
  wait.begin(second)
  wait.begin(third)
  wait.found(2)
  wait.found(3)
  expect([second.told, third.told]).toEqual([[2], [3]])
})

test('NodeWait: notifies each failed tunnel once when another tunnel reaches a node', () => {
  const wait = new NodeWait()
  const [failed, gone] = [waiter(), waiter()]
  wait.beginAfterFailure(failed)
  wait.beginAfterFailure(gone)
  wait.end(gone)
  wait.found(1)
  wait.found(1)
  expect([failed.told, gone.told]).toEqual([[0], []])
})

test('NodeWait: a tunnel that fails again after an early dial waits out its full backoff', () => {
  const wait = new NodeWait()
  const failing = waiter()
  for (let failures = 0; failures < 4; failures++) {
    wait.beginAfterFailure(failing)
    wait.found(1)
  }
  expect(failing.told).toEqual([0, 0])
})
