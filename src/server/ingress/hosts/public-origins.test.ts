import { expect, test } from 'vitest'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { HostDirectory } from './host-directory.ts'
import { PublicOrigins } from './public-origins.ts'

const origins = new PublicOrigins({
  publicUrl: 'https://*.piko.test:8443',
  hosts: new HostDirectory([{ host: 'shop.test', endpoint: 'Shop', tenant: '', path: '' }], () =>
    toRouteKey('', 'wiki'),
  ),
  tenants: { toRouteKey },
  findTenantByHost: (host) => (/^[^.]+\.acme\.test$/.test(host) ? 'acme' : ''),
})

test.each([
  ['WIKI.piko.test.:1', '', 'wiki', 'https://wiki.piko.test:8443'],
  ['shop.test', '', 'Shop', 'https://shop.test:8443'],
  ['wiki.acme.test', 'acme', 'wiki', 'https://wiki.acme.test:8443'],
  ['wiki.evil.test', '', 'wiki', undefined],
  ['wiki.a.piko.test', '', 'wiki', undefined],
  ['claimed.test', '', 'wiki', undefined],
  ['www.piko.test', '', 'wiki', undefined],
  ['shop.test', '', 'wiki', undefined],
  ['wiki.piko.test', 'acme', 'wiki', undefined],
  ['wiki.acme.test', '', 'wiki', undefined],
  ['*.piko.test', '', '*', undefined],
])(
  'PublicOrigins: host %s, tenant "%s" and endpoint %s give the origin %s',
  (host, tenantId, endpointId, origin) => {
    expect(origins.getOrigin(host, toRouteKey(tenantId, endpointId))).toBe(origin)
  },
)
