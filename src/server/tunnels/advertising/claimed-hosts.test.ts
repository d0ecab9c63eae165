import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { HostClaims } from '#core/routing-table/host-claims.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { HostDirectory } from '../../ingress/hosts/host-directory.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { ClaimedHosts } from './claimed-hosts.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const SHOP = toRouteKey('acme', 'shop')
const WIKI = toRouteKey('acme', 'wiki')
const HOST = 'app.example'

/** The host claims of node `n1`, which has a configured rule for one host. */
function claimedHosts() {
  const claims = new HostClaims()
  const logger = new RecordingLogger()
  const hasSessionTo = (host: string): RouteKey | undefined => claims.find(host, () => true)
  const rules = [{ host: 'ruled.example', endpoint: 'wiki', tenant: 'acme', path: '' }]
  const directory = new HostDirectory(rules, hasSessionTo)
  const hosts = new ClaimedHosts({
    advertise: (host, routeKey) =>
      routeKey === undefined ? claims.delete('n1', host) : claims.set('n1', host, routeKey),
    findHostTarget: (host) => directory.find(host),
    lingerMs: 2_000,
    logger,
  })
  return { claims, hosts, logger, hasSessionTo }
}

test('ClaimedHosts: a host claim expires shortly after its last tunnel closes', () => {
  const { hosts, hasSessionTo } = claimedHosts()
  const [first, second] = [hosts.open([HOST], SHOP), hosts.open([HOST], SHOP)]
  first()
  vi.advanceTimersByTime(2_000)
  expect(hasSessionTo(HOST)).toBe(SHOP)
  second()
  vi.advanceTimersByTime(1_999)
  expect(hasSessionTo(HOST)).toBe(SHOP)
  vi.advanceTimersByTime(1)
  expect(hasSessionTo(HOST)).toBeUndefined()
})

test('ClaimedHosts: when two endpoints claim a host, the lower route key wins and the losing endpoint gets a warning', () => {
  const { hosts, logger, hasSessionTo } = claimedHosts()
  hosts.open([HOST], WIKI)
  expect([logger.messages, hosts.getConflictWarning([HOST], WIKI)]).toEqual([[], undefined])
  const end = hosts.open([HOST], SHOP)
  const advice = `some claimed hosts are already routed to other endpoints: ${HOST} (acme/shop)`
  expect([hasSessionTo(HOST), hosts.getConflictWarning([HOST], WIKI)]).toEqual([SHOP, advice])
  hosts.check(HOST)
  expect(logger.messages).toEqual([advice])
  end()
  vi.advanceTimersByTime(2_000)
  expect(hasSessionTo(HOST)).toBe(WIKI)
})

test("ClaimedHosts: an operator's host rule takes precedence over any agent's host claim", () => {
  const { hosts } = claimedHosts()
  expect(hosts.getConflictWarning(['ruled.example'], WIKI)).toBeUndefined()
  expect(hosts.getConflictWarning(['ruled.example', HOST], SHOP)).toContain(
    ': ruled.example (acme/wiki)',
  )
})

test('ClaimedHosts: advertises up to 10,000 hosts and logs an error above that limit', () => {
  const { hosts, logger, hasSessionTo } = claimedHosts()
  for (let i = 0; i < 10_000; i++) hosts.open([`a${i}.example`], SHOP)
  expect(logger.messages).toEqual([])
  hosts.open([HOST], SHOP)()
  expect([hasSessionTo(HOST), hasSessionTo('a9999.example')]).toEqual([undefined, SHOP])
  expect(logger.messages).toEqual(['too many claimed hosts'])
})
