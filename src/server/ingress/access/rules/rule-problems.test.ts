import { expect, test } from 'vitest'
import { loadValue } from '#io/config/read/load-config.ts'
import { proxySection } from '../../../proxy/settings.ts'
import { RuleProblems } from './rule-problems.ts'

const open = (endpoint, more = {}) => ({ endpoint, allow: ['public'], ...more })
const closed = (endpoint, more = {}) => ({ endpoint, allow: [], ...more })

function analyze(settings, tenantNamespaces = true) {
  const proxy = loadValue(proxySection, settings)
  const config = { proxy, upstream: { tenantNamespaces } }
  return new RuleProblems(proxy.access, config, (rule) => proxy.access.indexOf(rule))
}

test.each([
  [[open('dev-*'), closed('DEV-payroll')], 1],
  [[open('a'), closed('a', { path: '/admin' })], 1],
  [[open('*', { tenant: '*' }), closed('a', { tenant: 'acme' })], 1],
  [[open('*'), closed('a', { tenant: 'acme' })], 0],
  [[open('www'), open('*', { path: '/health' }), closed('*')], 0],
  [[closed('*'), open('www')], 0],
  [[closed('a'), open('*'), closed('a')], 0],
])('%j has %i unreachable stricter rules', (access, count) => {
  expect([...analyze({ access }).findUnreachableRules()]).toHaveLength(count)
})

test('a rule with a tenant is unreachable without tenant namespaces', () => {
  const finder = analyze({ access: [closed('a', { tenant: 'acme' })] }, false)
  expect([...finder.findUnreachableRules()][0].text).toContain('tenant_namespaces')
})

const MOUNT = { host: 'a.test', path: '/api', endpoint: 'api', strip_path: true }
const ADMIN = { path: '/api/admin' }

test.each([
  [[closed('api', ADMIN)], [MOUNT], 1],
  [[closed('*', { path: '/api/' }), open('*')], [MOUNT], 1],
  [[open('api', ADMIN), closed('*')], [MOUNT], 1],
  [[closed('x-api', ADMIN)], [{ ...MOUNT, host: '*.a.test', endpoint: '{1}-api' }], 1],
  [[closed('api', { ...ADMIN, tenant: '*' })], [{ ...MOUNT, tenant: 'acme' }], 1],
  [[closed('api', ADMIN)], [{ ...MOUNT, tenant: 'acme' }], 0],
  [[closed('api', ADMIN)], [{ ...MOUNT, strip_path: false }], 0],
  [[closed('api', ADMIN)], [MOUNT, { ...MOUNT, ...ADMIN, endpoint: 'admin' }], 0],
  [[closed('api', ADMIN), open('api', { path: '/admin' })], [MOUNT], 0],
  [[closed('api', { path: '/apis' }), closed('www', ADMIN)], [MOUNT], 0],
  [[open('*', ADMIN), closed('*')], [MOUNT], 0],
  [[open('api', ADMIN), closed('*')], [MOUNT, { host: 'b.test', endpoint: 'api' }], 0],
])('%j with the hosts %j has %i paths with a stripped prefix', (access, hosts, count) => {
  expect([...analyze({ access, hosts }).findStrippedPaths()]).toHaveLength(count)
})

const auth = { hmac_secret_key: 'k'.repeat(32) }
const networks = ['10.0.0.0/8']

test.each([
  [{}, networks, 0],
  [{ auth, access: [open('d*')] }, networks, 1],
  [{ auth }, networks, 0],
  [{ access: [open('db', { networks })] }, networks, 0],
  [{ access: [open('db')] }, [], 0],
  [{ access: [open('db')] }, ['0.0.0.0/0'], 0],
])('with %j, a port for %j has %i problems', (settings, allowlist, count) => {
  const port = { endpointId: 'DB', tenantId: '', networks: allowlist }
  expect([...analyze(settings).findBypassedPorts([{ number: 1, port }])]).toHaveLength(count)
})
