import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { AbandonedConnections } from './abandoned-connections.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

function connection(hasClientEnded: boolean) {
  return { hasClientEnded, progress: 0, resetAbandoned: vi.fn<() => void>() }
}

test('AbandonedConnections: resets only connections that are half-closed and idle', () => {
  const clients = new AbandonedConnections<ReturnType<typeof connection>>()
  const [open, silent, busy] = [connection(false), connection(true), connection(true)]
  for (const one of [open, silent, busy]) clients.add(one)
  clients.start()
  for (let i = 0; i < 20; i++) {
    busy.progress += 1
    vi.advanceTimersByTime(500)
  }
  expect(silent.resetAbandoned).toHaveBeenCalled()
  expect([open, busy].map(({ resetAbandoned }) => resetAbandoned.mock.calls.length)).toEqual([0, 0])
  clients.stop()
})

test('AbandonedConnections: a client that has just half-closed gets a one-second grace period', () => {
  const clients = new AbandonedConnections<ReturnType<typeof connection>>()
  const client = connection(false)
  clients.add(client)
  clients.start()
  vi.advanceTimersByTime(5_000)
  client.hasClientEnded = true
  vi.advanceTimersByTime(750)
  expect(client.resetAbandoned).not.toHaveBeenCalled()
  vi.advanceTimersByTime(500)
  expect(client.resetAbandoned).toHaveBeenCalled()
  clients.stop()
})

test('AbandonedConnections: resets nothing before `start`', () => {
  const clients = new AbandonedConnections<ReturnType<typeof connection>>()
  const client = connection(true)
  clients.add(client)
  vi.advanceTimersByTime(60_000)
  clients.remove(client)
  clients.start()
  vi.advanceTimersByTime(60_000)
  expect([client.resetAbandoned.mock.calls.length, clients.size]).toEqual([0, 0])
  clients.stop()
})
