import type { Socket } from 'node:net'
import { expect, test } from 'vitest'
import { HalfCloseMonitor, StalledReaderMonitor } from './client-timeouts.ts'

const TIMEOUT_MS = 10_000

/** A connection of a half-closed client that waits for its response. */
function halfClosed(differences: object = {}, timeoutMs = TIMEOUT_MS) {
  const events: string[] = []
  const socket = {
    readableEnded: true,
    writable: true,
    writableLength: 0,
    bytesWritten: 0,
    write: (text: string) => void events.push(`write ${text.length}`),
    destroy: () => void events.push('destroy'),
    ...differences,
  }
  const connections = { respondingSockets: () => [socket as unknown as Socket] }
  return { socket, events, clients: new HalfCloseMonitor(connections, timeoutMs) }
}

test('HalfCloseMonitor: uses an empty write to detect a connection reset', () => {
  const { clients, events } = halfClosed()
  clients.tick(0)
  expect(events).toEqual(['write 0'])
})

test.each([
  ['is still sending', { readableEnded: false }],
  ['is being written to', { writableLength: 1 }],
  ['has disconnected', { writable: false }],
])('HalfCloseMonitor: does not disconnect a client that %s', (_name, differences) => {
  const { clients, events } = halfClosed(differences)
  clients.tick(0)
  clients.tick(TIMEOUT_MS)
  expect(events).toEqual([])
})

test('HalfCloseMonitor: closes a half-closed connection if no response data is written before the timeout', () => {
  const { clients, events } = halfClosed()
  clients.tick(5)
  clients.tick(5 + TIMEOUT_MS - 1)
  expect(events).toEqual(['write 0', 'write 0'])
  clients.tick(5 + TIMEOUT_MS)
  expect(events).toEqual(['write 0', 'write 0', 'destroy'])
})

test('HalfCloseMonitor: response data restarts the timeout', () => {
  const { clients, events, socket } = halfClosed()
  clients.tick(0)
  socket.bytesWritten = 1
  clients.tick(TIMEOUT_MS)
  clients.tick(2 * TIMEOUT_MS - 1)
  expect(events).not.toContain('destroy')
  clients.tick(2 * TIMEOUT_MS)
  expect(events).toContain('destroy')
})

test('HalfCloseMonitor: 0 disables the timeout, and a reloaded timeout takes effect', () => {
  const { clients, events } = halfClosed({}, 0)
  clients.tick(0)
  clients.tick(1e9)
  expect(events).not.toContain('destroy')
  clients.configure(1e9)
  clients.tick(1e9)
  expect(events).toContain('destroy')
})

/** The subset of a client socket that StalledReaderMonitor reads. */
class FakeConnection {
  bytesWritten = 500
  writableLength = 500
  destroyed = false
  readonly _handle = { writeQueueSize: 500 }

  destroy(): void {
    this.destroyed = true
  }
}

/** Polls a connection at the given times, calling `happens` before each poll. */
function watched(
  times: readonly number[],
  happens: (socket: FakeConnection, ms: number) => void = () => {},
  timeoutMs = 100,
) {
  const socket = new FakeConnection()
  let exceeded = 0
  const stalled = new StalledReaderMonitor({
    connections: {
      respondingSockets: () => (socket.destroyed ? [] : [socket as unknown as Socket]),
    },
    timeoutMs,
    onExceeded: () => void (exceeded += 1),
  })
  for (const ms of times) {
    happens(socket, ms)
    stalled.tick(ms)
  }
  expect(exceeded).toBe(socket.destroyed ? 1 : 0)
  return socket.destroyed
}

test('StalledReaderMonitor: closes a client that does not read its response', () => {
  expect(watched([0, 99])).toBe(false)
  expect(watched([0, 100, 200])).toBe(true)
})

test.each<[string, (socket: FakeConnection, ms: number) => void]>([
  ['reads slowly', (socket, ms) => void (socket.writableLength = 500 - ms / 10)],
  ['reads part of one write', (socket, ms) => void (socket._handle.writeQueueSize = 500 - ms)],
  ['has read everything', (socket) => void (socket.writableLength = 0)],
])('StalledReaderMonitor: does not close a client that %s', (_what, happens) => {
  expect(watched([0, 90, 180, 270], happens)).toBe(false)
})

test('StalledReaderMonitor: more data from the upstream does not count as client progress', () => {
  const more = (socket: FakeConnection) => {
    socket.bytesWritten += 100
    socket.writableLength += 100
  }
  expect(watched([0, 50, 100], more)).toBe(true)
})

test('StalledReaderMonitor: a timeout of 0 disables the check', () => {
  expect(watched([0, 1e9], () => {}, 0)).toBe(false)
})
