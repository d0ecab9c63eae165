import { expect, test } from 'vitest'
import { SendScheduler } from './send-scheduler.ts'
import type { Sender } from './send-scheduler.ts'

const UNLIMITED = { isReached: false }

/** Joins `line` for a number of turns and logs each. */
function sender(line: SendScheduler, log: string[], name: string, turns: number): Sender {
  let left = turns
  const self: Sender = {
    sendNextFrame() {
      log.push(name)
      left -= 1
      if (left > 0) line.enqueue(self)
    },
    onStalled: () => log.push(`${name} stalled`),
  }
  line.enqueue(self)
  return self
}

test('SendScheduler: serves streams round robin until all are done', () => {
  const line = new SendScheduler(UNLIMITED, 60_000)
  const log: string[] = []
  line.setCongested(true, 0)
  sender(line, log, 'a', 3)
  sender(line, log, 'b', 1)
  sender(line, log, 'c', 2)
  line.setCongested(false, 0)
  expect(log.join('')).toBe('abcaca')
  expect(line.isBusy).toBe(false)
})

test('SendScheduler: transport backpressure pauses round-robin sending, which later resumes in the same order', () => {
  const line = new SendScheduler(UNLIMITED, 60_000)
  const log: string[] = []
  line.setCongested(true, 0)
  sender(line, log, 'a', 2)
  const full: Sender = {
    sendNextFrame() {
      log.push('full')
      line.setCongested(true, 0)
    },
    onStalled: () => undefined,
  }
  line.enqueue(full)
  sender(line, log, 'c', 1)
  line.setCongested(false, 0)
  expect(log).toEqual(['a', 'full'])
  line.setCongested(false, 0)
  expect(log).toEqual(['a', 'full', 'c', 'a'])
})

test('SendScheduler: clearing congestion from inside sendNextFrame does not re-enter the send loop', () => {
  const line = new SendScheduler(UNLIMITED, 60_000)
  const log: string[] = []
  line.setCongested(true, 0)
  const nested: Sender = {
    sendNextFrame() {
      log.push('in')
      line.setCongested(true, 0)
      line.setCongested(false, 0)
      log.push('out')
    },
    onStalled: () => undefined,
  }
  line.enqueue(nested)
  sender(line, log, 'b', 1)
  line.setCongested(false, 0)
  expect(log).toEqual(['in', 'out', 'b'])
})

test('SendScheduler: reports a stall only if the transport accepts nothing', () => {
  const line = new SendScheduler(UNLIMITED, 60_000)
  const log: string[] = []
  line.setCongested(true, 0)
  sender(line, log, 'a', 1)
  line.tick(59_999)
  line.setCongested(true, 50_000)
  line.tick(109_999)
  expect(log).toEqual([])
  line.tick(110_000)
  expect(log).toEqual(['a stalled'])
})

test('SendScheduler: skips a stream that has left the queue', () => {
  const line = new SendScheduler(UNLIMITED, 60_000)
  const log: string[] = []
  line.setCongested(true, 0)
  line.dequeue(sender(line, log, 'a', 1))
  line.setCongested(false, 0)
  expect(log).toEqual([])
})
