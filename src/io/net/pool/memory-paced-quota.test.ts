import { expect, onTestFinished, test, vi } from 'vitest'
import { FakeSocket } from '#test/support/fakes/fake-socket.ts'
import { SAMPLE_INTERVAL_MS } from '../../memory/process-memory.ts'
import { readWithQuota } from '../loop/loop-quota.ts'
import { MemoryPacedQuota } from './memory-paced-quota.ts'

const nextIteration = async () => new Promise((resolve) => setImmediate(resolve))

test('a full process reads once per sample, loses nothing, and then reads freely', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] })
  onTestFinished(() => void vi.useRealTimers())
  let isFull = true
  let text = ''
  const socket = new FakeSocket()
  const quota = new MemoryPacedQuota({ hasReached: () => isFull })
  socket.on(
    'data',
    readWithQuota(socket.asSocket, quota, (chunk) => (text += chunk.toString())),
  )
  const receive = async (...chunks) => {
    for (const chunk of chunks) {
      await nextIteration()
      socket.push(chunk)
    }
    await nextIteration()
    return text
  }
  expect(await receive('a', 'b')).toBe('a')
  vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
  expect(await receive('c')).toBe('ab')
  isFull = false
  vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
  expect(await receive('d', 'e')).toBe('abcde')
})
