import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { BACKLOG } from '../socket/listen.ts'
import { GROWTH_INTERVAL_MS, ListenBacklog } from './listen-backlog.ts'

test.runIf(process.platform === 'linux')('ListenBacklog: grows back gradually', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const server = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const listen = vi.spyOn(server._handle, 'listen')
  const backlog = new ListenBacklog(server)
  backlog.shorten()
  const lengths = [0.5, 0.5, 2, 100_000].map((intervals) => {
    vi.advanceTimersByTime(intervals * GROWTH_INTERVAL_MS)
    backlog.grow()
    return listen.mock.lastCall[0]
  })
  expect(lengths).toEqual([128, 256, 1_024, BACKLOG])
})
