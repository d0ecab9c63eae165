import { expect, test } from 'vitest'
import {
  ABANDONED_REQUESTS_MAX,
  DEFAULT_SESSION_CONFIG,
  RESET_DELIVERY_TIMEOUT_MS,
} from './config.ts'
import { HEADER_BYTES, INITIAL_WINDOW_BYTES, TypeAndFlags, writeHeader } from './frame.ts'
import { Session } from './session.ts'

const FRAME_NAMES = { [TypeAndFlags.fin]: 'FIN', [TypeAndFlags.rst]: 'RST' }

/** Opens a stream to a peer that the test plays. */
function open(config) {
  const [sent, errors] = [[], []]
  const owner = {
    appendControlFrame: (type, _id, value) =>
      type in FRAME_NAMES && sent.push(`${FRAME_NAMES[type]} ${value}`),
    data: (_flags, _id, { length }) => length < 100 && sent.push(`${length} bytes`),
  }
  const base = { role: 'server', initialInFlightBytes: Infinity }
  const session = new Session({ ...DEFAULT_SESSION_CONFIG, ...base, ...config }, owner, 0)
  const stream = session.open({ reset: (error) => errors.push(error) }, 0)
  const receive = (typeAndFlags, length, id = stream.id) => {
    const frame = new Uint8Array(HEADER_BYTES)
    writeHeader(frame, 0, typeAndFlags, id, length)
    session.receive(frame, 0)
  }
  stream.write(new Uint8Array(INITIAL_WINDOW_BYTES))
  receive(TypeAndFlags.ack, 0)
  return { session, stream, receive, sent, errors }
}

const grant = ({ receive }) => receive(TypeAndFlags.windowUpdate, 4_096)
const endLate = (scene) => {
  scene.stream.end()
  scene.stream.finish()
  grant(scene)
}

test.each([
  ['credit arrives', grant, ['7 bytes', 'RST 4']],
  ['credit arrives after a late end', endLate, ['7 bytes', 'RST 4']],
  ['the deadline passes', ({ session }) => session.tick(RESET_DELIVERY_TIMEOUT_MS), ['RST 4']],
  ['reset is called', ({ stream }) => stream.reset(), ['RST 0']],
])('resetAfterData waits for queued bytes until %s', (_, step, frames) => {
  const scene = open()
  const { session, stream, sent } = scene
  stream.write(new Uint8Array(7))
  stream.resetAfterData()
  session.tick(RESET_DELIVERY_TIMEOUT_MS - 1)
  expect(sent).toEqual([])
  step(scene)
  expect([sent, session.streamCount]).toEqual([frames, 0])
})

test('resetAfterData keeps an earlier FIN', () => {
  const scene = open()
  scene.stream.write(new Uint8Array(7))
  scene.stream.end()
  scene.stream.resetAfterData()
  grant(scene)
  expect(scene.sent).toEqual(['7 bytes', 'FIN 0', 'RST 4'])
})

test('resetAfterData drops queued bytes that exceed the buffer limit', () => {
  const { stream, sent } = open({ bufferedBytesMax: 6 })
  stream.write(new Uint8Array(7))
  stream.resetAfterData()
  expect(sent).toEqual(['RST 0'])
})

test.each([
  ['limits requests', true, ABANDONED_REQUESTS_MAX.large],
  ['does not limit connections', false, ABANDONED_REQUESTS_MAX.large + 1],
])('resetAfterData %s that wait for credit', (_, isRequest, waitingCount) => {
  const { session, stream: first, receive } = open()
  first.reset()
  const body = new Uint8Array(INITIAL_WINDOW_BYTES + 1)
  for (const round of [1, 2]) {
    for (let i = 0; i <= ABANDONED_REQUESTS_MAX.large; i++) {
      const stream = Object.assign(session.open({}, 0), { isRequest })
      stream.write(body)
      receive(TypeAndFlags.ack, 0, stream.id)
      stream.resetAfterData()
    }
    expect([round, session.streamCount]).toEqual([round, waitingCount])
    for (const stream of session.getActiveStreams()) stream.reset()
  }
})

test.each([
  ['no reason', 0, false, false],
  ['an unknown reason', 77, false, false],
  ['the reason "after data"', 4, false, true],
  ["a service's HTTP/2 code", 128 + 2, false, true],
  ['the code of lost access on a path', 128 + 119, true, false],
])('only some resets ask for delivery: %s', (_, reason, isResumePath, isAfterData) => {
  const { stream, receive, errors } = open()
  stream.isResumePath = isResumePath
  receive(TypeAndFlags.rst, reason)
  expect(errors).toMatchObject([{ code: 'reset', isAfterData }])
})
