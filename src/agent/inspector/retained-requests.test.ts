import { expect, test } from 'vitest'
import { RetainedRequests } from './retained-requests.ts'

const WEBHOOK = { method: 'POST', target: '/hook', status: 502, isReplayable: true }
const PING = { method: 'GET', target: '/', status: 502, isReplayable: true }
const RECONNECT = { ...PING, isReplayable: false }

const times = (count, create) => Array.from({ length: count }, (_, i) => ({ ...create(i) }))

function retain(...requests) {
  const retained = new RetainedRequests()
  for (const request of requests) retained.add(request, request)
  return retained.toArray()
}

test('RetainedRequests: successful assets do not evict a failed one from a full list', () => {
  const failed = { ...PING, asset: true }
  const assets = times(100, () => ({ ...failed, status: 200 }))
  const kept = retain(...times(100, () => WEBHOOK), failed, ...assets)
  expect(kept).toHaveLength(100)
  expect(kept).toContain(failed)
  expect(kept.filter(({ asset }) => asset)).toHaveLength(6)
})

test.each([
  ['WebSocket reconnects', (i) => ({ ...RECONNECT, target: `/ws/${i}` })],
  ['pings', () => PING],
  ['pings with a timestamp', (i) => ({ ...PING, target: `/info?t=${i}`, isFromBrowser: true })],
  ['POST polls of a page', () => ({ ...WEBHOOK, target: '/graphql', isFromBrowser: true })],
  ['polls of 20 paths', (i) => (i % 21 === 0 ? RECONNECT : { ...PING, target: `/${i % 21}` })],
])('RetainedRequests: 10,000 failed %s evict no webhook', (_, create) => {
  const webhooks = [
    ...times(30, () => WEBHOOK),
    ...times(30, (i) => ({ ...PING, target: `/sms?id=${i}` })),
  ]
  const kept = retain(...webhooks, ...times(10_000, create))
  expect(kept).toHaveLength(100)
  expect(webhooks.filter((webhook) => !kept.includes(webhook))).toEqual([])
})

test.each([RECONNECT, PING, { ...WEBHOOK, isReplayable: false }])(
  'RetainedRequests: a list full of webhooks still shows the newest five of %j',
  (request) => {
    const newer = times(50, () => request)
    const kept = retain(...times(100, () => WEBHOOK), ...newer)
    expect(newer.slice(-5).filter((newest) => kept.includes(newest))).toHaveLength(5)
    expect(kept.filter((entry) => !newer.includes(entry)).length).toBeGreaterThanOrEqual(94)
  },
)
