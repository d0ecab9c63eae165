import { Buffer } from 'node:buffer'
import { expect, test } from 'vitest'
import { frames } from '#test/support/http2/http2-frames.ts'
import { rawFrame, requestFields, ScriptedServer } from '#test/support/http2/http2-script.ts'
import type { ConnectionConfig } from './config.ts'

const KIB = 1_024
const post = (id: number) => frames.head(id, requestFields('POST'))
const FULL = Buffer.alloc(16 * KIB)
const fullFrames = (id: number, length: number) =>
  Array.from({ length }, () => rawFrame(0, 0, id, FULL))

/** Streams 1 and 3 have sent the heads of their responses. */
function responding(windowBytes: number, config: Partial<ConnectionConfig> = {}) {
  const server = new ScriptedServer(config)
  server.send(frames.settings([[4, windowBytes]]), post(1), post(3))
  for (const stream of server.streams.values()) stream.respond({ status: 200, headers: [] }, false)
  return server.clear()
}

function countingBudget() {
  const budget = {
    held: 0,
    grown: 0,
    adjustBufferedBytes: (byteCount: number) => (budget.held += byteCount) >= 0,
    grow: (byteCount: number) => (budget.grown += byteCount) >= 0,
  }
  return budget
}

test('the window is replenished only for consumed bytes, and a blocked stream does not block others', () => {
  const server = new ScriptedServer().send(post(1), post(3), ...fullFrames(1, 16))
  server.stream(1).consumed(128 * KIB - 1)
  expect(server.sent()).toEqual([])
  server.stream(1).consumed(1)
  server.send(...fullFrames(3, 16), ...fullFrames(1, 8))
  expect(server.sent()).toEqual([`WINDOW 1 ${128 * KIB}`])
  expect(server.send(frames.data(1, 'a')).sent()).toEqual(['RST 1 3'])
})

test('padding bytes are credited back to the flow-control window automatically', () => {
  const server = new ScriptedServer().send(post(1))
  const padded = rawFrame(0, 8, 1, Buffer.alloc(256, 255))
  for (let i = 0; i < 512; i++) server.send(padded)
  expect(server.sent()).toEqual([`WINDOW 1 ${128 * KIB}`])
})

test('discarded DATA frames are credited back to the connection window', () => {
  const server = new ScriptedServer().send(post(1))
  server.stream(1).reset(8)
  const mebibyte = Buffer.concat(fullFrames(1, 64))
  server.clear()
  for (let i = 0; i < 512; i++) server.connection.receive(mebibyte, 0)
  expect(server.sent()).toEqual([`WINDOW 0 ${2 ** 29}`])
})

test.each([
  [{ windowBytesMax: 2_048 * KIB }, 1_792 * KIB],
  [{ bufferedBytesMax: 1_024 * KIB }, 0],
])('the window grows for a fast reader on a high-latency link, within %o', (config, grown) => {
  const budget = countingBudget()
  const server = new ScriptedServer({ ...config, budget })
  server.nowMs = 100
  server.send(frames.writeSettingsAck(), post(1))
  for (let i = 0; i < 300; i++, server.nowMs++) {
    server.send(...fullFrames(1, 1))
    server.stream(1).consumed(FULL.length)
  }
  expect(budget.grown).toBe(grown)
  server.send(...fullFrames(1, 1)).connection.onTransportClosed()
  expect(budget).toMatchObject({ held: 0, grown: 0 })
})

test("a stream over the buffer limit is reset, and a closed stream's data counts toward the limit until it is consumed", () => {
  const budget = countingBudget()
  const server = new ScriptedServer({ bufferedBytesMax: 20 * KIB, budget })
  server.send(post(1), post(3), rawFrame(0, 1, 1, FULL))
  server.stream(1).respond({ status: 200, headers: [] }, true)
  server.clear().send(...fullFrames(3, 1))
  expect([server.heard(), budget.held]).toEqual([['3 closed held-too-much 11'], 16 * KIB])
  server.stream(1).consumed(16 * KIB)
  expect(budget.held).toBe(0)
})

test('small chunks for a slow reader are coalesced in order and do not retain the read buffer', () => {
  const server = new ScriptedServer().send(post(1))
  const texts = Array.from({ length: 20_000 }, (_, i) => `${i}`.padEnd(i % 999 === 5 ? 300 : 6))
  server.send(...texts.map((text) => frames.data(1, text)))
  const { pieces } = server
  server.stream(1).consumed(Buffer.concat(pieces).length)
  expect(Buffer.concat(pieces).toString()).toBe(texts.join(''))
  expect(pieces.length).toBeLessThan(500)
  expect(pieces.filter(({ buffer }) => buffer.byteLength > 1_024)).toHaveLength(1)
})

test('streams are scheduled round-robin, one frame at a time', () => {
  const server = responding(2 ** 20)
  server.connection.setCongested(true)
  expect(server.stream(1).write(Buffer.alloc(100 * KIB))).toBe(false)
  expect(server.stream(3).write(Buffer.alloc(20 * KIB))).toBe(false)
  server.connection.setCongested(false)
  expect(server.sent()).toEqual([
    'DATA 1 16384',
    'DATA 3 16384',
    'DATA 1 16384',
    'DATA 3 4096',
    'DATA 1 12287',
  ])
  expect(server.heard()).toEqual(['3 drain'])
  expect(server.send(frames.windowUpdate(0, 2 ** 20)).heard()).toEqual(['1 drain'])
})

test('lowering the initial window size can make a window negative, and trailers wait for the body', () => {
  const server = responding(5)
  server.stream(1).write(Buffer.alloc(8))
  server.stream(1).end(['a', 'b'])
  server.send(frames.settings([[4, 1]]), frames.windowUpdate(1, 4))
  server.stream(3).write(Buffer.alloc(1))
  expect(server.sent()).toEqual(['DATA 1 5', 'SETTINGS ACK', 'DATA 3 1'])
  server.send(frames.settings([[4, 9]]))
  expect(server.sent()).toEqual(['SETTINGS ACK', 'DATA 1 3', 'HEADERS 1 a b END'])
})

test('a stream stalled on a zero window times out, but a stream making slow progress does not', () => {
  const server = responding(0, { writeStallTimeoutMs: 1_000 }).send(frames.windowUpdate(3, 9))
  server.connection.setCongested(true)
  for (const stream of server.streams.values()) stream.write(Buffer.alloc(9))
  server.nowMs = 999
  server.connection.tick(999)
  server.connection.setCongested(true)
  expect(server.heard()).toEqual([])
  server.connection.tick(1_000)
  expect(server.heard()).toEqual(['1 closed stalled 8'])
  server.connection.tick(1_999)
  expect(server.sent()).toEqual(['RST 1 8', 'RST 3 8'])
})
