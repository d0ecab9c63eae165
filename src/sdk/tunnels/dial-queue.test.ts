import assert from 'node:assert/strict'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import {
  CONCURRENT_DIALS_MAX,
  DialQueue,
  REFILL_DELAY_MS,
  SLOT_TIMEOUT_MS,
  type QueuedDial,
} from './dial-queue.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const ORIGIN = 'http://piko:8001'

/** A dial queue with all slots in use. */
class FullQueue {
  readonly queue = new DialQueue()
  /** The tunnels that have dialled since the queue filled up. */
  readonly dialled: string[] = []
  private readonly ends: ((hasReachedNode: boolean) => void)[] = []

  constructor() {
    for (let i = 0; i < CONCURRENT_DIALS_MAX; i++) this.add('early', true)
    assert.equal(this.dialled.splice(0).length, CONCURRENT_DIALS_MAX)
  }

  add(name: string, isFirst: boolean, origin = ORIGIN): QueuedDial {
    const dial = async (): Promise<boolean> => {
      this.dialled.push(name)
      return new Promise<boolean>((resolve) => void this.ends.push(resolve))
    }
    const tunnel = { dial }
    this.queue.add(origin, tunnel, isFirst)
    return tunnel
  }

  /** Completes the oldest dials. */
  async end(count: number, hasReachedNode = true): Promise<void> {
    for (const end of this.ends.splice(0, count)) end(hasReachedNode)
    await vi.advanceTimersByTimeAsync(0)
  }
}

test('DialQueue: a dial over the concurrency limit waits until a running dial finishes', async () => {
  const full = new FullQueue()
  for (const name of ['a', 'b']) full.add(name, true)
  expect(full.dialled).toEqual([])
  await full.end(1)
  await vi.advanceTimersByTimeAsync(REFILL_DELAY_MS)
  expect(full.dialled).toEqual(['a'])
})

test('DialQueue: queued dials start in a batch as soon as half of the slots are free', async () => {
  const full = new FullQueue()
  await full.end(CONCURRENT_DIALS_MAX / 2 - 1)
  for (let i = 0; i < CONCURRENT_DIALS_MAX; i++) full.add('waits', true)
  expect(full.dialled).toHaveLength(0)
  await full.end(1)
  expect(full.dialled).toHaveLength(CONCURRENT_DIALS_MAX / 2)
})

test('DialQueue: a listener with no open tunnel dials first, even if its dial was originally queued with low priority', async () => {
  const full = new FullQueue()
  full.add('further', false)
  const bereft = full.add('bereft', false)
  full.add('first', true)
  full.queue.add(ORIGIN, bereft, true)
  await full.end(CONCURRENT_DIALS_MAX)
  expect(full.dialled).toEqual(['first', 'bereft', 'further'])
})

test('DialQueue: a tunnel removed from the queue does not dial', async () => {
  const full = new FullQueue()
  full.queue.delete(ORIGIN, full.add('closed', true))
  await full.end(CONCURRENT_DIALS_MAX)
  expect(full.dialled).toEqual([])
})

test('DialQueue: a hung dial releases its slot exactly once', async () => {
  const full = new FullQueue()
  for (let i = 0; i <= CONCURRENT_DIALS_MAX; i++) full.add('late', true)
  await vi.advanceTimersByTimeAsync(SLOT_TIMEOUT_MS - 1)
  expect(full.dialled).toHaveLength(0)
  await vi.advanceTimersByTimeAsync(1)
  await full.end(CONCURRENT_DIALS_MAX)
  expect(full.dialled).toHaveLength(CONCURRENT_DIALS_MAX)
})

test('DialQueue: dials to one server do not delay dials to another', () => {
  const full = new FullQueue()
  full.add('elsewhere', false, 'http://other:8001')
  expect(full.dialled).toEqual(['elsewhere'])
})

test("DialQueue: pausing the queue delays a listener's additional tunnels but not its first tunnel", async () => {
  const full = new FullQueue()
  full.queue.pauseAdditionalDials(ORIGIN, 1_000)
  await full.end(CONCURRENT_DIALS_MAX)
  full.add('further', false)
  full.add('first', true)
  await full.end(1)
  await vi.advanceTimersByTimeAsync(999)
  expect(full.dialled).toEqual(['first'])
  await vi.advanceTimersByTimeAsync(1)
  expect(full.dialled).toEqual(['first', 'further'])
})

test('DialQueue: a long queue signals overload', () => {
  const full = new FullQueue()
  for (let i = 1; i < CONCURRENT_DIALS_MAX; i++) full.add('waits', true)
  expect(full.queue.overload.level(performance.now())).toBe(0)
  full.add('waits', false)
  expect(full.queue.overload.level(performance.now())).toBe(1)
})

test('DialQueue: dials that fail to reach any node keep their slots until a dial reaches a node', async () => {
  const full = new FullQueue()
  for (let i = 0; i < CONCURRENT_DIALS_MAX * 3; i++) full.add('waits', true)
  await full.end(CONCURRENT_DIALS_MAX, false)
  expect(full.dialled).toHaveLength(0)
  await vi.advanceTimersByTimeAsync(SLOT_TIMEOUT_MS)
  await full.end(CONCURRENT_DIALS_MAX - 1, false)
  expect(full.dialled).toHaveLength(CONCURRENT_DIALS_MAX)
  await full.end(1)
  expect(full.dialled).toHaveLength(CONCURRENT_DIALS_MAX * 2)
})
