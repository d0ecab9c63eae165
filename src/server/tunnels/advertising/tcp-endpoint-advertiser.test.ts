import { expect, test } from 'vitest'
import { TCP_ENDPOINTS_MAX, TcpEndpointAdvertiser } from './tcp-endpoint-advertiser.ts'

function scene(processCount = 1) {
  const told = new Set()
  let upstreams = []
  const notices = new TcpEndpointAdvertiser({
    registry: { getUpstreams: () => upstreams },
    membership: { advertise: (key) => told.add(key), withdraw: (key) => told.delete(key) },
    processCount,
  })
  return (routeKey, ...features) => {
    upstreams = features.map((feature) => ({ announcement: { features: new Set([feature]) } }))
    notices.update(routeKey)
    return told.has(`tcp:${routeKey}`)
  }
}

test('TcpEndpointAdvertiser: advertises an endpoint while all its upstreams are TCP-only', () => {
  const isTcpWith = scene()
  expect(isTcpWith('a', 'tcp-only', 'dials-targets')).toBe(true)
  expect(isTcpWith('a', 'tcp-only', 'connection-per-stream')).toBe(false)
  expect(isTcpWith('a', 'tcp-only')).toBe(true)
  expect(isTcpWith('a')).toBe(false)
})

test('TcpEndpointAdvertiser: each process advertises at most its share of the TCP endpoint limit', () => {
  const isTcpWith = scene(TCP_ENDPOINTS_MAX / 2)
  expect(['a', 'b', 'c'].map((id) => isTcpWith(id, 'tcp-only'))).toEqual([true, true, false])
})
