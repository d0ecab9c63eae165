import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { AbandonedConnectionReaper } from './abandoned-connections.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

function connection(hasClientEnded: boolean) {
  return { hasClientEnded, progress: 0, abortAbandonedConnection: vi.fn<() => void>() }
}

test('AbandonedConnectionReaper: resets only connections that are half-closed and idle', () => {
  const clients = new AbandonedConnectionReaper<ReturnType<typeof connection>>()
  const [open, silent, busy] = [connection(false), connection(true), connection(true)]
  for (const one of [open, silent, busy]) clients.add(one)
  clients.start()
  for (let i = 0; i < 20; i++) {
    busy.progress += 1
    vi.advanceTimersByTime(500)
  }
  expect(silent.abortAbandonedConnection).toHaveBeenCalled()
  expect(
    [open, busy].map(({ abortAbandonedConnection }) => abortAbandonedConnection.mock.calls.length),
  ).toEqual([0, 0])
  clients.stop()
})

test('AbandonedConnectionReaper: a client that has just half-closed gets a one-second grace period', () => {
  const clients = new AbandonedConnectionReaper<ReturnType<typeof connection>>()
  const client = connection(false)
  clients.add(client)
  clients.start()
  vi.advanceTimersByTime(5_000)
  client.hasClientEnded = true
  vi.advanceTimersByTime(750)
  expect(client.abortAbandonedConnection).not.toHaveBeenCalled()
  vi.advanceTimersByTime(500)
  expect(client.abortAbandonedConnection).toHaveBeenCalled()
  clients.stop()
})

test('AbandonedConnectionReaper: resets nothing before `start`', () => {
  const clients = new AbandonedConnectionReaper<ReturnType<typeof connection>>()
  const client = connection(true)
  clients.add(client)
  vi.advanceTimersByTime(60_000)
  clients.remove(client)
  clients.start()
  vi.advanceTimersByTime(60_000)
  expect([client.abortAbandonedConnection.mock.calls.length, clients.size]).toEqual([0, 0])
  clients.stop()
})
