import { expect, test } from 'vitest'
import { RetainedRequests } from './retained-requests.ts'

test('RetainedRequests: successful assets do not evict a failed one from a full list', () => {
  const requests = new RetainedRequests()
  for (let i = 0; i < 100; i++) requests.add({ status: 200 })
  requests.add({ status: 500, asset: true })
  for (let i = 0; i < 100; i++) requests.add({ status: 200, asset: true })
  expect(requests.toArray()).toHaveLength(100)
  expect(requests.toArray()).toContainEqual({ status: 500, asset: true })
  expect(requests.toArray().filter(({ asset }) => asset)).toHaveLength(6)
})
