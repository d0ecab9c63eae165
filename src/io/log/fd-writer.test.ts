import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdtempSync, openSync, readFileSync, readSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { FdWriter } from './fd-writer.ts'

test('lines are written whole and in order, and close() waits until they are flushed', async () => {
  const path = join(mkdtempSync(join(tmpdir(), 'piko-log-')), 'log')
  const fd = openSync(path, 'w')
  const writer = new FdWriter(fd)
  const lines = Array.from({ length: 5_000 }, (_, index) => `line ${index} ${'é'.repeat(40)}\n`)
  for (const line of lines) writer.write(line)
  await writer.close()
  expect(readFileSync(path, 'utf8')).toBe(lines.join(''))
  expect(writer.lostLines).toBe(0)
  closeSync(fd)
})

test('closing a writer with no buffered lines resolves immediately', async () => {
  // The stall timeout cannot end the wait.
  vi.useFakeTimers({ toFake: ['setTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  await expect(new FdWriter(2).close()).resolves.toBeUndefined()
})

test('lines beyond the buffer limit are dropped and counted while the descriptor is busy', async () => {
  const fd = openSync('/dev/null', 'w')
  const writer = new FdWriter(fd)
  const line = 'x'.repeat(1_048_576)
  const told: number[] = []
  writer.onLinesLost = (lines) => told.push(lines)
  for (let count = 0; count < 12; count += 1) writer.write(line)
  await writer.close()
  // One is in flight, eight wait.
  expect(writer.lostLines).toBe(3)
  // Called as soon as there is room again, and only once.
  expect(told).toEqual([3])
  closeSync(fd)
})

test('each dropped line is counted, and the report fits even if the buffer is full', async () => {
  const path = join(mkdtempSync(join(tmpdir(), 'piko-log-')), 'log')
  const fd = openSync(path, 'w')
  const writer = new FdWriter(fd)
  writer.onLinesLost = (lines) => writer.write(`lost ${lines}\n`)
  for (let count = 0; count < 9; count += 1) writer.write('x'.repeat(1_048_576))
  writer.write('a\nb\n')
  await writer.close()
  expect(readFileSync(path, 'utf8').slice(-8)).toBe('xlost 2\n')
  closeSync(fd)
})

test('close() waits for a slow reader, but not for a stalled reader', async () => {
  const path = join(mkdtempSync(join(tmpdir(), 'piko-log-')), 'pipe')
  execFileSync('mkfifo', [path])
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  const fd = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => {
    vi.useRealTimers()
    for (const end of [reader, fd]) closeSync(end)
  })
  const writer = new FdWriter(fd)
  for (let count = 0; count < 4_000; count += 1) writer.write(`${'x'.repeat(999)}\n`)
  const closed = vi.fn<() => void>()
  void writer.close().then(closed)
  // The timer of `close`, and that of the next attempt.
  const pipeIsFull = async () => {
    while (vi.getTimerCount() < 2) await new Promise(setImmediate)
  }
  for (let round = 0; round < 3; round += 1) {
    await pipeIsFull()
    readSync(reader, Buffer.alloc(65_536))
    vi.advanceTimersToNextTimer()
    await pipeIsFull()
    await vi.advanceTimersByTimeAsync(6_000)
    expect(closed).not.toHaveBeenCalled()
  }
  await pipeIsFull()
  await vi.advanceTimersByTimeAsync(10_000)
  expect(closed).toHaveBeenCalled()
})

test('lines logged while a write is in flight are batched into the next write', async () => {
  const path = join(mkdtempSync(join(tmpdir(), 'piko-log-')), 'log')
  const fd = openSync(path, 'w')
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => {
    vi.useRealTimers()
    closeSync(fd)
  })
  const writer = new FdWriter(fd)
  writer.write('first\n')
  vi.advanceTimersToNextTimer()
  writer.write('second\n')
  const text = () => readFileSync(path, 'utf8')
  // A timer alone does not show that the first write is over: it may be one of another test.
  while (text() === '') await new Promise(setImmediate)
  while (vi.getTimerCount() === 0 && !text().includes('second')) await new Promise(setImmediate)
  expect(text()).toBe('first\n')
  await writer.close()
  expect(text()).toBe('first\nsecond\n')
})
