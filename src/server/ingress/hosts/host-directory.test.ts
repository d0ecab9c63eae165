import { expect, test } from 'vitest'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { HostDirectory } from './host-directory.ts'

const claims = new Map([
  ['claimed.example.com', toRouteKey('acme', 'wiki')],
  ['app.customer.com', toRouteKey('', 'other')],
])
const directory = new HostDirectory(
  [
    { host: 'app.customer.com', endpoint: 'Shop', tenant: 'acme', path: '' },
    { host: '*.eu.example.com', endpoint: '{1}', tenant: '', path: '' },
    { host: '*.us.example.com', endpoint: 'us-{1}', tenant: '', path: '' },
    { host: 'www.us.example.com', endpoint: 'site', tenant: '', path: '' },
    { host: 'www.us.example.com', endpoint: 'second', tenant: '', path: '' },
  ],
  (name) => claims.get(name),
)

test.each([
  ['app.customer.com', 'Shop', false, 'acme'],
  ['APP.Customer.com.:8000', 'Shop', false, 'acme'],
  ['Orders.eu.example.com', 'Orders', true, ''],
  ['orders.us.example.com:80', 'us-orders', true, ''],
  ['www.us.example.com', 'site', false, ''],
  ['Claimed.example.com:80', 'wiki', false, 'acme'],
])('HostDirectory: maps %s to %s', (host, endpointId, isIdFromHostLabel, tenantId) => {
  expect(directory.find(host)).toEqual({ endpointId, isIdFromHostLabel, tenantId })
})

test.each(['customer.com', 'a.b.eu.example.com', 'eu.example.com', '[::1]:80', ''])(
  'HostDirectory: the host "%s" has no entry',
  (host) => {
    expect(directory.find(host)).toBeUndefined()
  },
)

test('HostDirectory: substitutes a hostname label literally, not as a String.replace pattern', () => {
  expect(directory.find('$&.eu.example.com')?.endpointId).toBe('$&')
})
