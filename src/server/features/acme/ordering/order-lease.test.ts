import { expect, onTestFinished, test, vi } from 'vitest'
import { SYSTEM_TIMERS } from '../../../../net/loop/timers.ts'
import { LEASE_TTL_MS, OrderLease } from './order-lease.ts'

function leaseOf(lease) {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  return new OrderLease({ lease }, 'n1', SYSTEM_TIMERS)
}

test('OrderLease: a term continues while it is renewed, and ends before expiry if the backend is unreachable', async () => {
  const backend = vi.fn(async () => true)
  const lease = leaseOf(backend)
  const signal = await lease.hold()
  for (let round = 0; round < 4; round++) {
    vi.advanceTimersByTime(LEASE_TTL_MS / 2)
    expect(await lease.hold()).toBe(signal)
  }
  backend.mockRejectedValue(new Error('away'))
  vi.advanceTimersByTime(LEASE_TTL_MS / 2)
  await expect(lease.hold()).rejects.toThrow('away')
  expect(signal.aborted).toBe(false)
  vi.advanceTimersByTime(LEASE_TTL_MS / 2 - 1)
  expect(signal.aborted).toBe(true)
})

test('OrderLease: a term ends when another node holds the lease', async () => {
  const lease = leaseOf(vi.fn().mockResolvedValueOnce(true).mockResolvedValue(false))
  const signal = await lease.hold()
  vi.advanceTimersByTime(LEASE_TTL_MS / 2)
  expect(await lease.hold()).toBeUndefined()
  expect(signal.aborted).toBe(true)
})
