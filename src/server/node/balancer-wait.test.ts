import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { BACKLOG } from '#io/net/socket/listen.ts'
import { waitForAcceptQueues, waitForBalancers } from './balancer-wait.ts'

const DELAY_MS = 10_000

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] })
  vi.advanceTimersByTime(60_000)
})

afterEach(() => {
  vi.useRealTimers()
})

/** How long a node waits whose ports had a connection then; undefined is now, at any time. */
async function waitedMs(usedAgoMs?: number, usedAgainAfterMs = Infinity): Promise<number> {
  const startMs = performance.now()
  let endMs = 0
  const lastUsedMs = (): number => {
    const nowMs = performance.now()
    if (usedAgoMs === undefined) return nowMs
    return nowMs - startMs >= usedAgainAfterMs ? startMs + usedAgainAfterMs : startMs - usedAgoMs
  }
  void waitForBalancers(DELAY_MS, lastUsedMs).then(() => (endMs = performance.now()))
  await vi.advanceTimersByTimeAsync(2 * DELAY_MS)
  return endMs - startMs
}

test('shutdown waits for the full load balancer deregistration delay while a connection is open', async () => {
  expect(await waitedMs()).toBe(DELAY_MS)
})

test('shutdown skips the deregistration delay if the node has already been idle for that long', async () => {
  expect(await waitedMs(DELAY_MS)).toBe(0)
  expect(await waitedMs(DELAY_MS - 1)).toBe(1)
})

test('the deregistration delay at shutdown is measured from the last connection', async () => {
  expect(await waitedMs(7_000)).toBe(3_000)
  expect(await waitedMs(7_000, 2_500)).toBe(DELAY_MS)
})

test('shutdown does not wait if the deregistration delay is zero', async () => {
  await waitForBalancers(0, () => performance.now())
  expect(vi.getTimerCount()).toBe(0)
})

test.each([
  ['one listen backlog', 0, BACKLOG],
  ['its time limit', 1_000, DELAY_MS / 1_000],
])(
  'under a flood of connections, the wait for the accept queues ends after %s',
  async (_, iterationMs, expectedCount) => {
    let acceptedCount = 0
    const accept = () => {
      acceptedCount += 1
      vi.advanceTimersByTime(iterationMs)
      nextAccept = setImmediate(accept)
    }
    const waited = waitForAcceptQueues(DELAY_MS, () => acceptedCount)
    let nextAccept = setImmediate(accept)
    await waited
    clearImmediate(nextAccept)
    expect(acceptedCount).toBe(expectedCount)
  },
)
