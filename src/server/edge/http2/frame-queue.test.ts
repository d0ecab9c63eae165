import fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import { frames, PREFACE } from '../../../../test/support/http2-frames.ts'
import { FrameQueue } from './frame-queue.ts'

const head = (id: number) => frames.head(id, [[':path', '/']])

function queueOf(sent: readonly Uint8Array[], chunkBytes = Infinity) {
  const handler = {
    cancelled: vi.fn<() => void>(),
    controlFrames: vi.fn<(count: number) => void>(),
  }
  const queue = new FrameQueue(handler)
  const bytes = Buffer.concat(sent)
  for (let at = 0; at < bytes.length; at += chunkBytes)
    queue.push(bytes.subarray(at, at + chunkBytes))
  return { queue, ...handler }
}

test.each([1, 7, Infinity])('FrameQueue: groups are the same in chunks of %d bytes', (size) => {
  const groups = [
    [PREFACE, frames.settings()],
    // A body that looks like a frame, and trailers.
    [head(1), frames.data(1, head(9).toString('latin1')), head(1)],
    [head(3), ...Array.from({ length: 63 }, () => frames.priority(3, 1))],
    [frames.ping()],
  ]
  const { queue, controlFrames } = queueOf(groups.flat(), size)
  expect(queue.streamCount).toBe(2)
  expect(controlFrames.mock.calls.flat()).toEqual(size === Infinity ? [2] : [1, 1])
  for (const group of groups) expect(Buffer.concat(queue.take(1))).toEqual(Buffer.concat(group))
  expect([queue.isEmpty, queue.streamCount]).toEqual([true, 0])
})

test('FrameQueue: a stream is cancelled once, and only while its head waits', () => {
  const resets = [1, 1, 5].map((id) => frames.reset(id, 8))
  const { queue, cancelled } = queueOf([PREFACE, head(1), head(3), ...resets])
  expect(queue.streamCount).toBe(1)
  queue.take(1)
  expect(queue.isCancelled(1)).toBe(true)
  queue.take(1)
  queue.push(frames.reset(3, 8))
  expect(queue.isCancelled(3)).toBe(false)
  expect(cancelled).toHaveBeenCalledTimes(1)
})

test.each([
  [256 * 1024, Infinity],
  [256, 1],
])('FrameQueue: it is full with %d bytes in chunks of %d', (byteCount, size) => {
  const { queue } = queueOf([Buffer.alloc(byteCount - 1)], size)
  expect(queue.isFull).toBe(false)
  queue.push(Buffer.of(0))
  expect(queue.isFull).toBe(true)
})

test('FrameQueue: any bytes leave as they came', () => {
  const piece = fc.oneof(fc.nat(99).map(head), fc.constant(frames.ping()), fc.uint8Array())
  fc.assert(
    fc.property(fc.array(piece), fc.integer({ min: 1, max: 60 }), (pieces, size) => {
      const bytes = Buffer.concat([PREFACE, ...pieces])
      const { queue } = queueOf([])
      const taken: Uint8Array[] = []
      for (let at = 0; at < bytes.length; at += size) {
        queue.push(bytes.subarray(at, at + size))
        taken.push(...queue.take(1))
      }
      while (!queue.isEmpty) taken.push(...queue.take(1))
      expect(Buffer.concat(taken)).toEqual(bytes)
    }),
  )
})
