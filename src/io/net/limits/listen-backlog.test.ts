import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { BACKLOG } from '../socket/listen.ts'
import { GROWTH_INTERVAL_MS, ListenBacklog, RATE_SAMPLE_SIZE } from './listen-backlog.ts'

const IS_LINUX = process.platform === 'linux'

async function floodAt(acceptsPerSecond) {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const server = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const listen = vi.spyOn(server._handle, 'listen')
  const backlog = new ListenBacklog(server)
  for (let i = 0; i < RATE_SAMPLE_SIZE; i++) {
    vi.advanceTimersByTime(1_000 / acceptsPerSecond)
    backlog.onAccepted()
  }
  backlog.shorten()
  return { backlog, getLength: () => listen.mock.lastCall[0] }
}

test.runIf(IS_LINUX).each([
  [10, 16],
  [200, 50],
  [1_000, 128],
])('ListenBacklog: at %i accepts per second, a flood shortens it to %i', async (rate, length) => {
  expect((await floodAt(rate)).getLength()).toBe(length)
})

test.runIf(IS_LINUX)('ListenBacklog: grows back gradually', async () => {
  const { backlog, getLength } = await floodAt(200)
  const lengths = [0.5, 0.5, 2, 100_000].map((intervals) => {
    vi.advanceTimersByTime(intervals * GROWTH_INTERVAL_MS)
    backlog.grow()
    return getLength()
  })
  expect(lengths).toEqual([50, 100, 400, BACKLOG])
})
