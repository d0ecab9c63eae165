import { expect, test } from 'vitest'
import { TenantQuotas } from '../../base/tenants/quotas.ts'
import { QuotaUsage } from './quota-usage.ts'

const tenant = (id: string, connections = 2) => ({
  id,
  limits: { endpoints: 0, connections, requestsInFlight: 0, bytesPerSecond: 0 },
})

/** Two workers. `exchange` tells the second what changed in the first, and counts the tenants. */
function twoWorkers(tenants) {
  const [first, second] = [1, 2].map(() => new TenantQuotas(tenants, () => {}, 2))
  const shared = new QuotaUsage()
  const tell = (tenantIds: string[]) => {
    second.setOtherProcessesUsage(shared.sumExcluding('w2', tenantIds))
    return tenantIds.length
  }
  return {
    first,
    second,
    exchange: () => tell(shared.update('w1', first.takeChangedUsage())),
    firstDies: () => tell(shared.remove('w1')),
  }
}

test('QuotaUsage: idle workers exchange no updates, regardless of how many tenants have limits', () => {
  const { first, exchange } = twoWorkers(Array.from({ length: 3_000 }, (_, i) => tenant(`t${i}`)))
  expect(exchange()).toBe(0)
  first.openTunnel('t7', 'shop')
  expect([exchange(), exchange()]).toEqual([1, 0])
})

test("QuotaUsage: another worker's usage counts until it is released or that worker exits", () => {
  const { first, second, exchange, firstDies } = twoWorkers([tenant('acme')])
  const [close] = [first.openTunnel('acme', 'a'), first.openTunnel('acme', 'b')]
  exchange()
  expect(second.openTunnel('acme', 'c')).toBe('connections')
  close()
  exchange()
  expect(second.openTunnel('acme', 'c')).toBeTypeOf('function')
  expect(second.openTunnel('acme', 'd')).toBe('connections')
  firstDies()
  expect(second.openTunnel('acme', 'd')).toBeTypeOf('function')
})

test('QuotaUsage: a new limit counts existing tunnels, whichever worker receives the limit first', () => {
  const { first, second, exchange } = twoWorkers([tenant('acme', 0)])
  first.openTunnel('acme', 'a')
  expect(exchange()).toBe(0)
  second.setTenant('acme', undefined)
  first.setTenant('acme', tenant('acme', 1))
  exchange()
  second.setTenant('acme', tenant('acme', 1))
  expect(second.openTunnel('acme', 'b')).toBe('connections')
})

test('QuotaUsage: a tunnel closed while its tenant had no limit does not count against a later limit', () => {
  const { first, second, exchange } = twoWorkers([tenant('acme', 1)])
  const close = first.openTunnel('acme', 'a')
  exchange()
  first.setTenant('acme', tenant('acme', 0))
  exchange()
  close()
  first.setTenant('acme', tenant('acme', 1))
  exchange()
  expect(second.openTunnel('acme', 'b')).toBeTypeOf('function')
})
