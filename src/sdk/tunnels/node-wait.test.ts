import { expect, test } from 'vitest'
import { NodeWaitList } from './node-wait.ts'
import type { NodeWaiter } from './node-wait.ts'

/**
 * A fake waiting tunnel. `told` records each reported node count, or 0 for "nodes are reachable".
 */
function waiter(siblingCount = 1): NodeWaiter & { readonly told: number[] } {
  const told: number[] = []
  return {
    siblingCount,
    told,
    onNodeJoined: (nodeCount) => void told.push(nodeCount),
    onNodesReachable: () => void told.push(0),
  }
}

test('NodeWaitList: a single waiting tunnel redials every 1 to 3 s', () => {
  expect(new NodeWaitList(() => 0).waitForNewNode(waiter())).toBe(1_000)
  expect(new NodeWaitList(() => 0.999).waitForNewNode(waiter())).toBeLessThanOrEqual(3_000)
})

test('NodeWaitList: 1,000 waiting tunnels redial at a combined rate of five per second', () => {
  const wait = new NodeWaitList(() => 0.5)
  const delays = Array.from({ length: 1_000 }, () => wait.waitForNewNode(waiter()))
  expect(delays.at(-1)).toBe(200_000)
})

test('NodeWaitList: notifies each waiting tunnel once when a node joins', () => {
  const wait = new NodeWaitList()
  const [staying, gone] = [waiter(), waiter()]
  wait.waitForNewNode(staying)
  wait.waitForNewNode(gone)
  wait.remove(gone)
  wait.reportClusterSize(2)
  wait.reportClusterSize(2)
  expect([staying.told, gone.told]).toEqual([[2], []])
})

test('NodeWaitList: a tunnel keeps waiting until the cluster has a node that its listener is not connected to', () => {
  const wait = new NodeWaitList()
  const [second, third] = [waiter(1), waiter(2)]
  wait.waitForNewNode(second)
  wait.waitForNewNode(third)
  wait.reportClusterSize(2)
  wait.reportClusterSize(3)
  expect([second.told, third.told]).toEqual([[2], [3]])
})

test('NodeWaitList: notifies each failed tunnel once when another tunnel reaches a node', () => {
  const wait = new NodeWaitList()
  const [failed, gone] = [waiter(), waiter()]
  wait.waitAfterFailure(failed)
  wait.waitAfterFailure(gone)
  wait.remove(gone)
  wait.reportClusterSize(1)
  wait.reportClusterSize(1)
  expect([failed.told, gone.told]).toEqual([[0], []])
})

test('NodeWaitList: a tunnel that redials early and fails again waits for its full backoff', () => {
  const wait = new NodeWaitList()
  const failing = waiter()
  for (let failures = 0; failures < 4; failures++) {
    wait.waitAfterFailure(failing)
    wait.reportClusterSize(1)
  }
  expect(failing.told).toEqual([0, 0])
})
