import { expect, test } from 'vitest'
import { WebSocketPath } from './websocket-path.ts'

function createPath() {
  const events = []
  const transport = {
    receivedBytes: 0,
    start() {},
    pause() {},
    sendPing: () => events.push('ping'),
    close: (code) => events.push(`close ${code}`),
  }
  const path = new WebSocketPath(transport, { timer: { add: () => () => {} } })
  path.attach({
    data() {},
    onUnresponsive: () => events.push('unresponsive'),
    reset: ({ resetCode }) => events.push(`reset ${resetCode}`),
  })
  return { path, transport, events }
}

test('WebSocketPath: a silent peer is pinged, then reported', () => {
  const { path, events } = createPath()
  const eventsBySecond = {}
  for (let second = 1; second <= 60; second++) {
    path.tick()
    if (events.length > 0) eventsBySecond[second] = events.splice(0)
  }
  expect(eventsBySecond).toEqual({
    4: ['ping'],
    8: ['unresponsive'],
  })
})

test.each(['is slow', 'is paused by backpressure'])(
  'WebSocketPath: a peer that %s is not silent',
  (state) => {
    const { path, transport, events } = createPath()
    if (state !== 'is slow') path.bytes(new Uint8Array(1024 * 1024))
    for (let second = 0; second < 600; second++) {
      if (state === 'is slow' && second % 3 === 0) transport.receivedBytes += 1
      path.tick()
    }
    expect(events).toEqual([])
  },
)
