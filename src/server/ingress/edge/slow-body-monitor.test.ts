import { expect, test } from 'vitest'
import { SlowBodyMonitor } from './slow-body-monitor.ts'
import type { IncomingBody, SlowBodyLimit } from './slow-body-monitor.ts'

/** A fake body that the test feeds manually, and its outcome. */
class Body implements IncomingBody {
  requestBytes = 0
  isWaitingForClient = true
  ended = 0

  abortSlowBody(): void {
    this.ended += 1
  }
}

function watched(limits: { idleMs: number; minRate: number }) {
  const exceeded: SlowBodyLimit[] = []
  const bodies = new SlowBodyMonitor({ ...limits, onExceeded: (limit) => exceeded.push(limit) })
  const body = new Body()
  bodies.watch(body)
  const startMs = performance.now()
  const run = (seconds: number, each: (second: number) => void = () => {}) => {
    for (let second = 1; second <= seconds; second++) {
      each(second)
      bodies.tick(startMs + second * 1_000)
    }
  }
  return { bodies, body, exceeded, run }
}

test('SlowBodyMonitor: aborts a stalled body exactly once', () => {
  const { body, exceeded, run } = watched({ idleMs: 10_000, minRate: 0 })
  run(40)
  expect(exceeded).toEqual(['read_timeout'])
  expect(body.ended).toBe(1)
})

test('SlowBodyMonitor: never aborts a body that makes progress, however long it takes', () => {
  const { body, exceeded, run } = watched({ idleMs: 10_000, minRate: 0 })
  run(3_600, (second) => {
    if (second % 9 === 0) body.requestBytes += 1
  })
  expect(exceeded).toEqual([])
})

test('SlowBodyMonitor: aborts a body that arrives more slowly than the configured minimum rate', () => {
  const fast = watched({ idleMs: 10_000, minRate: 100 })
  fast.run(300, () => (fast.body.requestBytes += 101))
  expect(fast.exceeded).toEqual([])
  const slow = watched({ idleMs: 10_000, minRate: 100 })
  slow.run(300, () => (slow.body.requestBytes += 99))
  expect(slow.exceeded).toEqual(['min_body_rate'])
})

test('SlowBodyMonitor: a changed limit also applies to in-flight bodies', () => {
  const { bodies, exceeded, run } = watched({ idleMs: 0, minRate: 0 })
  run(40)
  bodies.configure({ idleMs: 10_000, minRate: 0 })
  run(41)
  expect(exceeded).toEqual(['read_timeout'])
})

test('SlowBodyMonitor: time spent under upstream backpressure does not count toward the body timeout', () => {
  const { body, exceeded, run } = watched({ idleMs: 10_000, minRate: 100 })
  body.isWaitingForClient = false
  run(300)
  expect(exceeded).toEqual([])
})

test('SlowBodyMonitor: aborts no request if no limits are set, and stops tracking finished requests', () => {
  const unlimited = watched({ idleMs: 0, minRate: 0 })
  unlimited.run(3_600)
  expect(unlimited.exceeded).toEqual([])
  const over = watched({ idleMs: 1_000, minRate: 0 })
  over.bodies.unwatch(over.body)
  over.run(10)
  expect(over.exceeded).toEqual([])
})
