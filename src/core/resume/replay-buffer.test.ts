import fc from 'fast-check'
import { expect, test } from 'vitest'
import { ReplayBuffer } from './replay-buffer.ts'

function replay(buffer) {
  const chunks = []
  buffer.rewind()
  while (!buffer.isFlushed) chunks.push(buffer.nextReplay())
  return chunks
}

test('ReplayBuffer: replays exactly the unacknowledged bytes, for any mix of chunk sizes', () => {
  const data = Buffer.from(Array.from({ length: 32_000 }, (_, at) => at % 251))
  const action = fc.constantFrom('send', 'send', 'send', 'send', 'acknowledge', 'replay')
  const steps = fc.array(fc.tuple(action, fc.nat(300)), { maxLength: 100, size: 'max' })
  fc.assert(
    fc.property(steps, (script) => {
      const buffer = new ReplayBuffer()
      const replays = []
      for (const [name, size] of script) {
        const { ackedOffset, sentOffset } = buffer
        if (name === 'send') buffer.push(data.subarray(sentOffset, sentOffset + size))
        else if (name === 'replay') replays.push([replay(buffer), ackedOffset, sentOffset])
        else buffer.acknowledge(Math.min(sentOffset, ackedOffset + 3 * size))
        buffer.nextUnsent(Infinity)
      }
      // A path may still hold replayed chunks, so later writes must not have changed them.
      for (const [chunks, start, end] of replays)
        expect(Buffer.concat(chunks).equals(data.subarray(start, end))).toBe(true)
      buffer.acknowledge(buffer.sentOffset)
      expect(buffer.retainedBytes).toBe(0)
    }),
  )
})

test.each([40, 2_000])('ReplayBuffer: a view of %i bytes does not retain its buffer', (size) => {
  const buffer = new ReplayBuffer()
  buffer.push(new Uint8Array(65_536).subarray(0, size))
  buffer.nextUnsent(Infinity)
  expect(replay(buffer).map((chunk) => chunk.buffer.byteLength)).toEqual([size])
})
