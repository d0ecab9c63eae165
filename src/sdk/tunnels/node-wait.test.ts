import { expect, test } from 'vitest'
import { NodeWait } from './node-wait.ts'
import type { NodeWaiter } from './node-wait.ts'

/** A tunnel that waits; `told` has the node counts that it was given, 0 if nodes are reachable. */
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

test('NodeWait: a thousand tunnels dial five times a second in all', () => {
  const wait = new NodeWait(() => 0.5)
  const delays = Array.from({ length: 1_000 }, () => wait.begin(waiter()))
  expect(delays.at(-1)).toBe(200_000)
})

test('NodeWait: each tunnel that still waits learns once that a node joined', () => {
  const wait = new NodeWait()
  const [staying, gone] = [waiter(), waiter()]
  wait.begin(staying)
  wait.begin(gone)
  wait.end(gone)
  wait.found(2)
  wait.found(2)
  expect([staying.told, gone.told]).toEqual([[2], []])
})

test('NodeWait: tunnels whose siblings lead to every node continue to wait', () => {
  const wait = new NodeWait()
  const [second, third] = [waiter(1), waiter(2)]
  wait.begin(second)
  wait.begin(third)
  wait.found(2)
  wait.found(3)
  expect([second.told, third.told]).toEqual([[2], [3]])
})

test('NodeWait: each tunnel that reached no node learns once that another one did', () => {
  const wait = new NodeWait()
  const [failed, gone] = [waiter(), waiter()]
  wait.beginAfterFailure(failed)
  wait.beginAfterFailure(gone)
  wait.end(gone)
  wait.found(1)
  wait.found(1)
  expect([failed.told, gone.told]).toEqual([[0], []])
})

test('NodeWait: a tunnel that fails again after its early dial waits for all of its delay', () => {
  const wait = new NodeWait()
  const failing = waiter()
  for (let failures = 0; failures < 4; failures++) {
    wait.beginAfterFailure(failing)
    wait.found(1)
  }
  expect(failing.told).toEqual([0, 0])
})
