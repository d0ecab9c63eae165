import { expect, test } from 'vitest'
import { DEFAULT_SESSION_CONFIG } from './config.ts'
import type { YamuxError } from './errors.ts'
import { Flag, HEADER_BYTES, TypeAndFlags, writeHeader } from './frame.ts'
import { encodeReset } from './reset-text.ts'
import { Session } from './session.ts'
import type { SessionOwner, Stream } from './session.ts'

/**
 * A session whose peer is played by the test, with the frames it sends and the events of its
 * streams.
 */
function opener() {
  const accepted: Stream[] = []
  const heard: string[] = []
  const sent: number[][] = []
  const host: SessionOwner = {
    appendControlFrame: (...frame) => void sent.push(frame),
    data: () => {},
    onStreamAccepted: (stream) => {
      stream.attach(handler)
      accepted.push(stream)
    },
    peerGoAway: () => {},
    onServiceUnreachable: () => void heard.push('a stream is declined'),
    closed: () => {},
  }
  const handler = {
    data: (bytes: Uint8Array) => void heard.push(`${bytes.length} bytes`),
    end() {},
    drain() {},
    reset: ({ code }: { code: string }) => void heard.push(code),
  }
  const config = { ...DEFAULT_SESSION_CONFIG, role: 'server', acceptStreams: true } as const
  const session = new Session(config, host, 0)
  const open = (): Stream => {
    const stream = session.open(handler, 0) as Stream
    stream.flushOpen()
    return stream
  }
  const peer = (typeAndFlags: number, streamId: number, length: number, payloadBytes = 0): void => {
    const frame = new Uint8Array(HEADER_BYTES + payloadBytes)
    writeHeader(frame, 0, typeAndFlags, streamId, length)
    session.receive(frame, 0)
  }
  return { accepted, heard, sent, open, peer }
}

test('Session: an RST with the reason "declined" (1) before any data is reported as a declined stream', () => {
  const { heard, open, peer } = opener()
  const { id } = open()
  peer(TypeAndFlags.ack, id, 0)
  peer(TypeAndFlags.rst, id, 1)
  expect(heard).toEqual(['a stream is declined', 'declined'])
})

test('Session: RST before an ACK is reported as "refused", regardless of its length field', () => {
  const { heard, open, peer } = opener()
  peer(TypeAndFlags.rst, open().id, 1)
  expect(heard.at(-1)).toBe('refused')
})

test('Session: an RST with the reason "declined" (1) after data is reported as a plain reset', () => {
  const { heard, open, peer } = opener()
  const { id } = open()
  peer(0, id, 4, 4)
  peer(TypeAndFlags.rst, id, 1)
  expect([heard[0], heard.at(-1)]).toEqual(['4 bytes', 'reset'])
})

test('Session: the length of a data frame with RST is not read as a reset reason', () => {
  const { heard, open, peer } = opener()
  const { id } = open()
  peer(TypeAndFlags.ack, id, 0)
  peer(Flag.rst, id, 1, 1)
  expect(heard).toEqual(['reset'])
})

test('Session: declining a stream sends exactly one RST', () => {
  const { accepted, sent, peer } = opener()
  peer(TypeAndFlags.syn, 1, 0)
  accepted[0]?.decline()
  accepted[0]?.decline()
  expect(sent.at(-1)).toEqual([TypeAndFlags.rst, 1, 1])
  expect(sent.filter(([lead]) => lead === TypeAndFlags.rst)).toHaveLength(1)
})

/** Returns the decoded reason string of a reset that arrives in chunks of `pieceBytes`. */
function receivedText(text: string, pieceBytes: number): string[] {
  const said: string[] = []
  const host: SessionOwner = {
    appendControlFrame: () => {},
    data: () => {},
    onStreamAccepted: (stream) => stream.reset(),
    peerGoAway: () => {},
    onServiceUnreachable: () => void said.push('unreachable'),
    closed: () => {},
  }
  const config = { ...DEFAULT_SESSION_CONFIG, role: 'server', acceptStreams: false } as const
  const session = new Session(config, host, 0)
  const reset = ({ code, message }: YamuxError): void => void said.push(code, message)
  const stream = session.open({ data() {}, end() {}, drain() {}, reset }, 0) as Stream
  stream.flushOpen()
  const payload = encodeReset(1, text)
  const frames = new Uint8Array(2 * HEADER_BYTES + payload.length)
  writeHeader(frames, 0, TypeAndFlags.ack, stream.id, 0)
  writeHeader(frames, HEADER_BYTES, Flag.rst, stream.id, payload.length)
  frames.set(payload, 2 * HEADER_BYTES)
  for (let at = 0; at < frames.length; at += pieceBytes) {
    session.receive(frames.slice(at, at + pieceBytes), 0)
  }
  expect(session.isClosed).toBe(false)
  return said
}

test("a declined stream's reason string arrives however the transport splits it", () => {
  for (const pieceBytes of [1, 13, 30, 1_000]) {
    expect(receivedText('dial tcp: refused', pieceBytes)).toEqual([
      'unreachable',
      'declined',
      'dial tcp: refused',
    ])
  }
})

test("a reset's reason string is truncated and stripped of control characters", () => {
  const [, , text = ''] = receivedText(`a\r\nb\u001b[31m${'x'.repeat(1_000)}`, 50)
  expect(text).toMatch(/^a {2}b \[31mx+$/)
  expect(text).toHaveLength(255)
})

test('a reason string is sent only to a peer that supports it', () => {
  for (const peerSupportsResetText of [true, false]) {
    const sent: string[] = []
    const host: SessionOwner = {
      appendControlFrame: (typeAndFlags, _id, value) => void sent.push(`${typeAndFlags} ${value}`),
      data: (flags, _id, payload) => void sent.push(`${flags} ${String.fromCharCode(...payload)}`),
      onStreamAccepted: (stream) => {
        stream.attach({ data() {}, end() {}, drain() {}, reset() {} })
        stream.decline('why')
      },
      peerGoAway: () => {},
      closed: () => {},
    }
    const role = { role: 'server', acceptStreams: true, peerSupportsResetText } as const
    const session = new Session({ ...DEFAULT_SESSION_CONFIG, ...role }, host, 0)
    const syn = new Uint8Array(HEADER_BYTES)
    writeHeader(syn, 0, TypeAndFlags.syn, 1, 0)
    session.receive(syn, 0)
    expect(sent).toEqual([
      peerSupportsResetText ? `${Flag.rst} \u0001why` : `${TypeAndFlags.rst} 1`,
    ])
  }
})

test.each([
  [{ peerSupportsResetCodes: true }, 11],
  [{ peerSupportsResetCodes: true, peerSupportsResetText: true }, 11],
  [{ peerSupportsResetText: true }, undefined],
])('a reset code is sent only to a peer that supports it: %j', (peer, resetCode) => {
  const quiet = { data() {}, end() {}, drain() {}, reset() {} }
  const sent: number[] = []
  const header = (typeAndFlags: number, id: number, value: number): void => {
    const bytes = new Uint8Array(HEADER_BYTES)
    writeHeader(bytes, 0, typeAndFlags, id, value)
    sent.push(...bytes)
  }
  const host: SessionOwner = {
    appendControlFrame: header,
    data: (flags, id, payload) => {
      header(flags, id, payload.length)
      sent.push(...payload)
    },
    onStreamAccepted: (stream) => {
      stream.attach(quiet)
      stream.write(Uint8Array.of(1))
      stream.reset('why', 11)
    },
    peerGoAway: () => {},
    closed: () => {},
  }
  const config = { ...DEFAULT_SESSION_CONFIG, acceptStreams: true }
  const node = new Session({ ...config, role: 'server' }, host, 0)
  const agent = new Session({ ...config, ...peer, role: 'client' }, host, 0)
  const errors: YamuxError[] = []
  node.open({ ...quiet, reset: (error) => void errors.push(error) }, 0)?.flushOpen()
  agent.receive(Uint8Array.from(sent.splice(0)), 0)
  node.receive(Uint8Array.from(sent.splice(0)), 0)
  expect(errors).toMatchObject([{ code: 'reset', resetCode }])
})
