import { expect, test } from 'vitest'
import { SimulatedLink } from '#test/support/fakes/simulated-link.ts'
import { BufferBudget } from './buffer-budget.ts'
import { INITIAL_WINDOW_BYTES } from '#core/yamux/frame.ts'

const MIB = 1024 * 1024

/**
 * Simulates a fast, high-RTT link whose node reads each stream at `bytesPerSecond`, every 100 ms.
 */
function downloads(config = {}) {
  const link = new SimulatedLink({ kbits: 200_000, rttMs: 100, config })
  const reader = { bytesPerSecond: Infinity, heldBytes: 0, streams: [] }
  link.node.serve = (stream) => {
    let held = 0
    const take = (bytesMax: number): void => {
      const count = Math.min(held, bytesMax)
      held -= count
      reader.heldBytes -= count
      stream.consumed(count)
    }
    const data = ({ length }): void => {
      held += length
      reader.heldBytes += length
      if (reader.bytesPerSecond === Infinity) take(Infinity)
    }
    const read = (): void => {
      take(reader.bytesPerSecond / 10)
      link.queue.schedule(100, read)
    }
    stream.attach({ data, end() {}, drain() {}, reset() {} })
    reader.streams.push(stream)
    read()
  }
  return { link, reader }
}

test('ReceiveWindow: a slow reader buffers little, regardless of bandwidth and RTT', () => {
  const { link, reader } = downloads()
  reader.bytesPerSecond = 200_000
  link.agent.pour()
  link.run(60_000)
  expect(reader.heldBytes).toBeLessThanOrEqual(INITIAL_WINDOW_BYTES)
})

test('ReceiveWindow: shrinks when its reader becomes slow', () => {
  const { link, reader } = downloads()
  link.agent.pour()
  link.run(5_000)
  reader.bytesPerSecond = 500_000
  link.run(2_000)
  expect(reader.heldBytes).toBeGreaterThan(4 * MIB)
  link.run(150_000)
  expect(reader.heldBytes).toBeLessThan(MIB)
})

test.each([
  ['the largest window', { windowBytesMax: MIB }, 8 * MIB],
  ['a fraction of the session’s limit', { bufferedBytesMax: 16 * MIB }, 6 * MIB],
  ['a fraction of the budget', { budget: new BufferBudget(16 * MIB) }, 6 * MIB],
])('ReceiveWindow: stalled readers buffer no more than %s', (_, config, bytesMax) => {
  const { link, reader } = downloads(config)
  for (let i = 0; i < 8; i++) link.agent.pour()
  link.run(5_000)
  reader.bytesPerSecond = 0
  link.run(5_000)
  expect(link.errors).toEqual([])
  expect(reader.heldBytes).toBeGreaterThan(8 * INITIAL_WINDOW_BYTES)
  expect(reader.heldBytes).toBeLessThanOrEqual(bytesMax)
})

test('ReceiveWindow: closing a stream releases its window growth back to the shared memory budget', () => {
  const budget = new BufferBudget(64 * MIB)
  const { link, reader } = downloads({ budget })
  link.agent.pour()
  link.run(5_000)
  expect(budget.grow(16 * MIB)).toBe(false)
  reader.streams[0].reset()
  expect(budget.grow(16 * MIB)).toBe(true)
})
