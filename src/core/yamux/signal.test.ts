import { expect, test } from 'vitest'
import { DEFAULT_SESSION_CONFIG } from './config.ts'
import { Session } from './session.ts'

const SIGNAL_FRAME = Uint8Array.of(0, 4, 0, 0, 0, 0, 0, 3, 0, 0, 0, 7)

function createSession(peerSupportsSignals) {
  const events = []
  const owner = {
    appendControlFrame: (typeAndFlags) => events.push(`sent type ${typeAndFlags >>> 16}`),
    onSignal: (signal, value) => events.push(`signal ${signal} ${value}`),
    closed: ({ code }) => events.push(code),
  }
  const config = { ...DEFAULT_SESSION_CONFIG, role: 'server', peerSupportsSignals }
  return { events, session: new Session(config, owner, 0) }
}

test.each([
  [true, ['sent type 4', 'signal 3 7']],
  [false, ['sent type 3', 'protocol']],
])('Session: signal frames are exchanged only if negotiated (%s)', (isNegotiated, expected) => {
  const { events, session } = createSession(isNegotiated)
  session.sendSignal(1)
  session.receive(SIGNAL_FRAME, 0)
  expect(events).toEqual(expected)
})

test('Session: a flood of signal frames closes the session', () => {
  const { events, session } = createSession(true)
  for (let i = 0; i < 10_000; i++) session.receive(SIGNAL_FRAME, 0)
  expect(events.at(-1)).toBe('flood')
})
