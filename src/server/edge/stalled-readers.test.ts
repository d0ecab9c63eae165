import type { Socket } from 'node:net'
import { expect, test } from 'vitest'
import { StalledReaderMonitor } from './stalled-readers.ts'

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
