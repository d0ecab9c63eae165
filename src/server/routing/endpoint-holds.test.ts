import { expect, onTestFinished, test, vi } from 'vitest'
import { asRouteKey } from '../../cluster/route-key.ts'
import { EndpointHolds } from './endpoint-holds.ts'

const SHOP = asRouteKey('shop')

test('EndpointHolds: a request waits for the time of the hold, and no longer', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const resume = vi.fn()
  new EndpointHolds(2_000).add(SHOP, resume)
  vi.advanceTimersByTime(1_999)
  expect(resume).not.toHaveBeenCalled()
  vi.advanceTimersByTime(1)
  expect(resume).toHaveBeenCalledOnce()
})

test('EndpointHolds: with a hold of 0 no request waits', () => {
  expect(new EndpointHolds(0).add(SHOP, () => {})).toBeUndefined()
})
