import { expect, test } from 'vitest'
import { Backoff } from './backoff.ts'

test('Backoff: the delay doubles up to the maximum, plus jitter', () => {
  const backoff = new Backoff({ minMs: 100, maxMs: 1_000, jitter: 0.1 }, () => 0.5)
  const delays = Array.from({ length: 6 }, () => backoff.nextMs())
  expect(delays).toEqual([105, 210, 420, 840, 1_050, 1_050])
})

test('reset() returns to the minimum delay', () => {
  const backoff = new Backoff({ minMs: 100, maxMs: 1_000, jitter: 0 }, () => 0)
  backoff.nextMs()
  backoff.nextMs()
  backoff.reset()
  expect(backoff.nextMs()).toBe(100)
})

test('Backoff: the delay does not overflow after 1,000 failures', () => {
  const backoff = new Backoff({ minMs: 100, maxMs: 15_000, jitter: 0 }, () => 0)
  for (let i = 0; i < 1_000; i++) backoff.nextMs()
  expect(backoff.nextMs()).toBe(15_000)
})
