import { expect, test } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { hostKey } from '#core/routing-table/node.ts'
import { HostDirectory } from '../../ingress/hosts/host-directory.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import { listEndpointUrls } from './endpoint-urls.ts'
import { ShareDomain } from '../../ingress/hosts/share-domain.ts'

const hosts = [
  { host: 'shop.test', endpoint: 'shop', tenant: '', path: '' },
  { host: 'shop.test', endpoint: 'api', tenant: '', path: '/api' },
  { host: 'taken.piko.test', endpoint: 'shop', tenant: 'acme', path: '' },
  { host: '*.preview.test', endpoint: 'pr-{1}', tenant: '', path: '' },
]
const table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
for (const host of ['wiki.test', '*.wiki.test', 'shop.test']) {
  table.upsertKey('n1', hostKey(host), 'wiki', 0)
}
const node = {
  shareDomain: new ShareDomain(),
  table,
  hosts: new HostDirectory(hosts, (name) => table.findEndpointByHost(name)),
  tenants: new TenantDirectory([{ id: 'acme', domains: ['acme.test'] }]),
  authentication: {
    proxyGate: { findTenantByHost: (host) => (host.endsWith('.acme.test') ? 'acme' : '') },
  },
}

test.each([
  ['', 'shop', ['shop.piko.test:81', 'shop.test:81']],
  ['', 'api', ['api.piko.test:81', 'shop.test:81/api']],
  ['', 'pr-7', ['pr-7.piko.test:81', '7.preview.test:81']],
  ['', 'wiki', ['wiki.piko.test:81', 'wiki.test:81', '*.wiki.test:81']],
  ['acme', 'shop', ['shop.acme.test:81', 'taken.piko.test:81']],
  ['', 'taken', []],
  ['', 'not.a.label', []],
])('tenant "%s", endpoint %s has the URLs %j', (tenant, id, expected) => {
  const proxy = { publicUrl: 'http://*.piko.test:81', hosts }
  expect(listEndpointUrls(node, proxy, toRouteKey(tenant, id))).toEqual(
    expected.map((address) => `http://${address}`),
  )
})
