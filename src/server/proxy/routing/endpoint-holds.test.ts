import { expect, onTestFinished, test, vi } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { EndpointHolds } from './endpoint-holds.ts'

const SHOP = asRouteKey('shop')

test('EndpointHolds: resumes a request when its hold time expires', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const resume = vi.fn()
  new EndpointHolds(2_000).add(SHOP, resume)
  vi.advanceTimersByTime(1_999)
  expect(resume).not.toHaveBeenCalled()
  vi.advanceTimersByTime(1)
  expect(resume).toHaveBeenCalledOnce()
})

test('EndpointHolds: a hold time of 0 disables holding', () => {
  expect(new EndpointHolds(0).add(SHOP, () => {})).toBeUndefined()
})

test('EndpointHolds: when an endpoint comes online, each held request resumes once, even if it is immediately held again', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const holds = new EndpointHolds(2_000)
  let count = 0
  const resume = () => void (++count < 100 && holds.add(SHOP, resume))
  holds.add(SHOP, resume)
  holds.add(SHOP, resume)
  holds.resumeRequests(SHOP)
  expect(count).toBe(2)
})

test.each([
  ['of one endpoint', 256, () => SHOP],
  ['of all endpoints', 4_096, (i) => asRouteKey(`e${i % 20}`)],
])(
  'EndpointHolds: when one client fills all hold slots %s, one of its requests is evicted ' +
    'for another client',
  (_, max, endpointOf) => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const holds = new EndpointHolds(2_000)
    const [greedy, other] = [vi.fn(), vi.fn()]
    const added = Array.from({ length: max + 1 }, (_each, i) =>
      holds.add(endpointOf(i), greedy, { clientAddress: `2001:db8::${i.toString(16)}` }),
    )
    expect(added.indexOf(undefined)).toBe(max)
    expect(holds.add(SHOP, other, { clientAddress: '203.0.113.9' })).toBeDefined()
    expect([greedy.mock.calls.length, other.mock.calls.length]).toEqual([1, 0])
    holds.resumeRequests(SHOP)
    expect(other).toHaveBeenCalledOnce()
    for (let i = 0; i < 20; i++) holds.resumeRequests(endpointOf(i))
    expect([greedy.mock.calls.length, other.mock.calls.length]).toEqual([max, 1])
  },
)
