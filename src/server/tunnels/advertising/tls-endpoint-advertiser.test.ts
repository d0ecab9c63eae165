import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import type { LocalUpstream } from '../../base/upstreams/upstream.ts'
import { TlsEndpointAdvertiser } from './tls-endpoint-advertiser.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const SHOP = asRouteKey('shop')

function upstream(feature: 'serves-tls' | 'notices'): LocalUpstream {
  return {
    announcement: { ...DEFAULT_ANNOUNCEMENT, features: new Set([feature]) },
  } as unknown as LocalUpstream
}

test('TlsEndpointAdvertiser: advertises an endpoint until shortly after its last TLS agent disconnects', () => {
  let upstreams = [upstream('notices')]
  const told = new Set<string>()
  const notices = new TlsEndpointAdvertiser({
    registry: { getUpstreams: () => upstreams },
    membership: {
      advertise: (key) => void told.add(key),
      withdraw: (key) => void told.delete(key),
    },
    lingerMs: 2_000,
  })
  const become = (next: LocalUpstream[]): void => {
    upstreams = next
    notices.update(SHOP)
  }
  become(upstreams)
  expect([...told]).toEqual([])
  become([upstream('notices'), upstream('serves-tls')])
  expect([...told]).toEqual(['tls:shop'])
  // The agent reconnects in time.
  become([])
  vi.advanceTimersByTime(1_999)
  become([upstream('serves-tls')])
  vi.advanceTimersByTime(60_000)
  expect([...told]).toEqual(['tls:shop'])
  // A second disconnect gets the full time again.
  become([])
  vi.advanceTimersByTime(1_000)
  become([upstream('serves-tls')])
  become([])
  vi.advanceTimersByTime(1_999)
  expect([...told]).toEqual(['tls:shop'])
  vi.advanceTimersByTime(1)
  expect([...told]).toEqual([])
})
