import { expect, onTestFinished, test } from 'vitest'
import { BufferBudget } from '#io/mux/buffer-budget.ts'
import { ProcessMemory } from '#io/memory/process-memory.ts'
import { CANCEL_BINDING, encodePathRequest } from '#io/mux/resume/path-request.ts'
import { CoarseTimer } from '#io/net/loop/coarse-timer.ts'
import { encodeStatus } from '#core/resume/frame.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { DETACHED_MAX, ResumeTable } from './resume-table.ts'

const MIB = 1024 * 1024
/** Has room for one unsent chunk of each connection, but not for all their windows. */
const BUDGET_BYTES = 1_400 * MIB
const CHUNK = new Uint8Array(64 * 1024)
const STATUS = encodeStatus({ received: 0, limit: MIB / 4, ping: 0, pong: 0 })

function createTable() {
  const table = new ResumeTable({
    budget: new BufferBudget(BUDGET_BYTES, new ProcessMemory(100 * BUDGET_BYTES)),
    timer: new CoarseTimer(),
    timeoutMs: 120_000,
    windowBytesMax: MIB,
    onResumed() {},
    onAborted() {},
  })
  onTestFinished(() => table.streams.abortAll('agent-stopped'))
  return table
}

/** Opens a path that starts with `request`, and that accepts all bytes and acknowledges none. */
function openPath(table, request) {
  const path = {
    calls: [],
    attach: (handler) => (path.handler = handler),
    write: (bytes) => Boolean((path.firstFrame ??= bytes)),
    consumed() {},
    confirm: () => path.calls.push('confirm'),
    decline: (reason) => path.calls.push(reason),
    reset: () => path.calls.push('reset'),
  }
  table.accept(path, (stream) => (path.connection = stream))
  path.handler.data(encodePathRequest(request))
  return path
}

function connect(table, client) {
  const offer = { binding: client, client, timeoutMs: 120_000, startsAt: 'open', prefaceBytes: 0 }
  const path = openPath(table, offer)
  path.handler.data(STATUS)
  return path
}

const LOST = new YamuxError('session-lost')
const detach = (path) => path.handler.reset(LOST)

test(
  '10,000 detached connections stay within the buffer budget, by backpressure alone',
  { tags: 'slow' },
  () => {
    const table = createTable()
    for (let i = 0; i < 10_000; i++) {
      const path = connect(table, `caller ${i}`)
      while (path.connection.write(CHUNK));
      detach(path)
    }
    expect(table.streams.size).toBe(10_000)
    expect(table.streams.bufferedBytes).toBeGreaterThan(BUDGET_BYTES / 2)
    expect(table.streams.bufferedBytes).toBeLessThanOrEqual(BUDGET_BYTES)
  },
)

test("one caller's detached connections are limited, without affecting others", () => {
  const table = createTable()
  for (let i = 0; i < DETACHED_MAX.perCaller + 5; i++) detach(connect(table, 'eve'))
  detach(connect(table, 'ann'))
  expect(table.streams.size).toBe(DETACHED_MAX.perCaller + 1)
})

test('a delayed attempt does not replace the path of a later one', () => {
  const table = createTable()
  const ticket = JSON.parse(Buffer.from(connect(table, 'ann').firstFrame.subarray(4)).toString())
  const paths = [2, 1, 2].map((attempt) => openPath(table, { ...ticket, binding: 'ann', attempt }))
  expect(paths.map(({ calls }) => calls)).toEqual([['confirm'], ['reset'], ['reset']])
})

test('a cancellation ends a detached connection, and leaves an attached one alone', () => {
  const table = createTable()
  const path = connect(table, 'ann')
  const ticket = JSON.parse(Buffer.from(path.firstFrame.subarray(4)).toString())
  const cancel = () => openPath(table, { ...ticket, binding: CANCEL_BINDING, attempt: 0 })
  cancel()
  expect(table.streams.size).toBe(1)
  detach(path)
  cancel()
  expect(table.streams.size).toBe(0)
})

test('a draining table keeps no detached connection, until its listener serves again', () => {
  const table = createTable()
  table.drain()
  detach(connect(table, 'ann'))
  expect(table.streams.size).toBe(0)
  table.stopDraining()
  detach(connect(table, 'ann'))
  expect(table.streams.size).toBe(1)
})
