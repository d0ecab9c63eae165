import { expect, onTestFinished, test, vi } from 'vitest'
import { HandshakeQueue, CONCURRENT_HANDSHAKES_MAX, SLOT_TIMEOUT_MS } from './handshake-queue.ts'

const nextTurn = async () => new Promise((resolve) => setImmediate(resolve))

/** A queue with all its slots in use. */
function fullQueue() {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const queue = new HandshakeQueue()
  const started: string[] = []
  const running: (() => void)[] = []
  const add = (client: string) =>
    queue.add(client, (over) => {
      started.push(client)
      running.push(over)
    })
  for (let i = 0; i < CONCURRENT_HANDSHAKES_MAX; i++) add('first')
  expect(started.splice(0).length).toBe(CONCURRENT_HANDSHAKES_MAX)
  const finish = async (count: number) => {
    for (let i = 0; i < count; i++) {
      running.shift()?.()
      await nextTurn()
    }
  }
  return { queue, add, started, running, finish }
}

test('HandshakeQueue: a dial over the limit waits until a handshake finishes', async () => {
  const { queue, add, started, finish } = fullQueue()
  add('a')
  await nextTurn()
  expect(started).toEqual([])
  await finish(1)
  expect([started, queue.isFull]).toEqual([['a'], true])
  await finish(1)
  expect(queue.isFull).toBe(false)
})

test('HandshakeQueue: free slots go alternately to the client with the shortest queue and to the next client in round-robin order', async () => {
  const { add, started, finish } = fullQueue()
  for (const client of 'aaaaabbbbbcccccqqq') add(client)
  await finish(6)
  expect(started.join('')).toBe('qaqbqc')
})

test('HandshakeQueue: a hung handshake releases its slot exactly once', async () => {
  const { add, started, finish } = fullQueue()
  for (let i = 0; i < 3 * CONCURRENT_HANDSHAKES_MAX; i++) add('a')
  vi.advanceTimersByTime(SLOT_TIMEOUT_MS)
  await nextTurn()
  expect(started.length).toBe(CONCURRENT_HANDSHAKES_MAX)
  await finish(CONCURRENT_HANDSHAKES_MAX)
  expect(started.length).toBe(CONCURRENT_HANDSHAKES_MAX)
})

test('HandshakeQueue: cancelling several dials together does not start any of them', async () => {
  const { queue, add, started, running } = fullQueue()
  for (const cancel of [...running, add('a'), add('a'), add('b')]) cancel()
  await nextTurn()
  expect([started, queue.isFull]).toEqual([[], false])
})
