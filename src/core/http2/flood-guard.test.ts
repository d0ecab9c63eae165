import { Buffer } from 'node:buffer'
import { expect, test } from 'vitest'
import { frames } from '#test/support/http2/http2-frames.ts'
import {
  rawFrame,
  requestFields,
  ScriptedClient,
  ScriptedServer,
} from '#test/support/http2/http2-script.ts'
import { FLOOD_LIMITS } from './flood-guard.ts'

const post = (id: number) => frames.head(id, requestFields('POST'))
const get = (id: number) => frames.head(id, requestFields(), { end: true })
const times = (length: number, frame: Buffer) => Buffer.alloc(length * frame.length, frame)
const OK = { status: 200, headers: [] }
const { noop, ping, refusal, settings, tinyData } = FLOOD_LIMITS

/**
 * Each case has a flood kind, a limit, and its frames, which are either fixed or built per stream
 * ID.
 */
test.each<[string, string, number, Buffer | ((id: number) => Buffer[])]>([
  ['rapid resets', 'reset', 500, (id) => [post(id), frames.reset(id, 8)]],
  [
    'resets caused by a zero WINDOW_UPDATE',
    'reset',
    500,
    (id) => [post(id), frames.windowUpdate(id, 0)],
  ],
  [
    'resets caused by window overflow',
    'reset',
    500,
    (id) => [post(id), frames.windowUpdate(id, 2 ** 31 - 1)],
  ],
  ['resets caused by late DATA', 'reset', 500, (id) => [get(id), frames.data(id, 'later')]],
  ['resets caused by a second HEADERS', 'reset', 500, (id) => [post(id), post(id)]],
  ['malformed requests', 'refusal', refusal, (id) => [frames.head(id, [])]],
  ['PINGs', 'ping', ping, frames.ping()],
  ['SETTINGS', 'settings', settings, frames.settings()],
  ['long SETTINGS', 'settings', 10, rawFrame(4, 0, 0, Buffer.alloc(99 * 16 * 6))],
  ['GOAWAYs', 'settings', settings, frames.goAway(0, 0)],
  ['empty DATA', 'tinyData', tinyData, frames.data(1, '')],
  ['tiny DATA', 'tinyData', tinyData, frames.data(1, 'a')],
  ['PRIORITY', 'noop', noop, frames.priority(1, 3)],
  ['unknown frames', 'noop', noop, rawFrame(77, 0, 0)],
  ['unsolicited PING ACKs', 'noop', noop, rawFrame(6, 1, 0, Buffer.alloc(8))],
  ['unnecessary WINDOW_UPDATEs', 'noop', noop, frames.windowUpdate(0, 1)],
])(
  '%s are allowed up to the per-second limit and treated as a flood above the limit',
  { tags: 'slow' },
  (_, detail, limit, one) => {
    const server = new ScriptedServer().send(post(1))
    let id = 1
    const burst = (length: number) =>
      typeof one === 'function'
        ? Buffer.concat(Array.from({ length }, () => one((id += 2))).flat())
        : times(length, one)
    for (const nowMs of [1_000, 2_000]) {
      server.nowMs = nowMs
      expect(server.send(burst(limit)).cause).toBeUndefined()
    }
    expect(server.send(burst(1)).cause).toEqual({ kind: 'flood', code: 11, detail })
  },
)

test('opening far more streams than the concurrency limit is detected as a flood', () => {
  const server = new ScriptedServer({ streamsMax: 1 })
  for (let i = 0; i <= refusal; i++) server.send(get(2 * i + 1))
  expect(server.cause).toBeUndefined()
  expect(server.send(get(99_999)).cause?.detail).toBe('refusal')
})

test('repeated empty CONTINUATION frames are detected as a flood', () => {
  const server = new ScriptedServer().send(rawFrame(1, 0, 1), times(16, rawFrame(9, 0, 1)))
  expect(server.cause?.detail).toBe('continuation')
})

test('one large HPACK-indexed cookie per request is allowed, but many copies of it are detected as a flood', () => {
  const server = new ScriptedServer({ streamsMax: 10_000 })
  const request = [0x82, 0x86, 0x84]
  // A cookie of 3,967 bytes enters the table, where it has the index 62.
  const cookie = [0x60, 0x7f, 0x80, 0x1e, ...Buffer.alloc(3_967, 'c')]
  server.send(rawFrame(1, 5, 1, [...request, ...cookie]))
  let id = 3
  for (; id < 5_000; id += 2) server.send(rawFrame(1, 5, id, [...request, 0xbe]))
  expect(server.connection.streamCount).toBe(2_500)
  for (; id < 5_400; id += 2)
    server.send(rawFrame(1, 5, id, [...request, ...Buffer.alloc(15, 0xbe)]))
  expect(server.cause?.detail).toBe('expansion')
})

test(
  'a WINDOW_UPDATE per small DATA frame is allowed, but unsolicited ones are a flood',
  { tags: 'slow' },
  () => {
    const server = new ScriptedServer().send(get(1))
    const stream = server.stream(1)
    stream.respond(OK, false)
    const byte = Buffer.alloc(1)
    for (let i = 0; i < noop; i++) stream.write(byte)
    server.send(times(noop, frames.windowUpdate(0, 9)), times(noop, frames.windowUpdate(1, 1)))
    expect(server.cause).toBeUndefined()
    stream.write(Buffer.alloc(200_000))
    expect(server.send(times(noop + 99, frames.windowUpdate(1, 1))).cause?.detail).toBe('noop')
  },
)

test('the queue of unread PING replies is bounded, however slowly the peer sends PINGs', () => {
  const server = new ScriptedServer()
  server.connection.setCongested(true)
  for (; server.nowMs < 10_000; server.nowMs += 1_000) server.send(times(1_000, frames.ping()))
  expect(server.cause).toBeUndefined()
  expect(server.send(frames.ping()).cause?.detail).toBe('unread replies')
})

test('new requests are refused while 1 MiB of response headers is queued on a congested transport', () => {
  const server = new ScriptedServer().send(get(1))
  server.connection.setCongested(true)
  server.stream(1).respond({ status: 200, headers: ['a', '~'.repeat(2 ** 20)] }, true)
  expect(server.clear().send(get(3)).sent()).toEqual(['RST 3 7'])
  server.connection.setCongested(false)
  expect(server.send(get(5)).heard()).toEqual(['5 GET'])
})

test(
  'small responses queued on a congested transport are counted by their memory use',
  { tags: 'slow' },
  () => {
    const server = new ScriptedServer()
    server.connection.setCongested(true)
    for (let id = 1; id < 9_000; id += 2) server.send(get(id)).streams.get(id)?.respond(OK, true)
    expect(server.streams.size).toBeLessThanOrEqual(4_096)
  },
)

test('an endless series of 1xx responses is detected as a flood', { tags: 'slow' }, () => {
  const client = new ScriptedClient().open()
  client.send(times(noop + 1, frames.head(1, [[':status', '100']])))
  expect(client.cause?.detail).toBe('noop')
})
