import { expect, onTestFinished, test, vi } from 'vitest'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { LEASE_TTL_MS, OrderLease } from './order-lease.ts'

function leaseOf(acquireLease) {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  return new OrderLease({ acquireLease }, 'n1', SYSTEM_TIMERS)
}

test('OrderLease: the lease is held while renewals succeed, and is given up before it expires if the backend is unreachable', async () => {
  const backend = vi.fn(async () => true)
  const lease = leaseOf(backend)
  const signal = await lease.acquireOrRenew()
  for (let round = 0; round < 4; round++) {
    vi.advanceTimersByTime(LEASE_TTL_MS / 2)
    expect(await lease.acquireOrRenew()).toBe(signal)
  }
  backend.mockRejectedValue(new Error('away'))
  vi.advanceTimersByTime(LEASE_TTL_MS / 2)
  await expect(lease.acquireOrRenew()).rejects.toThrow('away')
  expect(signal.aborted).toBe(false)
  vi.advanceTimersByTime(LEASE_TTL_MS / 2 - 1)
  expect(signal.aborted).toBe(true)
})

test('OrderLease: a node stops acting as the lease holder when another node acquires the lease', async () => {
  const lease = leaseOf(vi.fn().mockResolvedValueOnce(true).mockResolvedValue(false))
  const signal = await lease.acquireOrRenew()
  vi.advanceTimersByTime(LEASE_TTL_MS / 2)
  expect(await lease.acquireOrRenew()).toBeUndefined()
  expect(signal.aborted).toBe(true)
})
