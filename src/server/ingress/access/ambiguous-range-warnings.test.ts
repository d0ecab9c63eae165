import { expect, test } from 'vitest'
import { settingsFile } from '#test/support/piko/piko.ts'
import { runPiko } from '#test/support/piko/run-piko.ts'

const OTHER_LISTS = [
  'admin.limits.exempt',
  'proxy.limits.exempt',
  'proxy.tcp_ports[0].networks',
  'the "networks" of rule 1 (a)',
  'tracing.trust',
  'upstream.limits.exempt',
]

test.each([
  [['::1/64'], [...OTHER_LISTS, 'proxy.trusted_proxies', 'upstream.trusted_proxies']],
  [['10.0.0.0/8', '::/0'], OTHER_LISTS],
  [['0.0.0.0/0', '::/0'], []],
  [['::1', '2000::/3', '::ffff:10.0.0.0/104'], []],
])('"piko config check" warns where %j no longer matches IPv4', async (ranges, expected) => {
  const limits = { exempt: ranges }
  const settings = {
    proxy: {
      access: [{ endpoint: 'a', allow: ['public'], networks: ranges }],
      tcp_ports: [{ bind_addr: ':5432', endpoint: 'a', networks: ranges }],
      trusted_proxies: ranges,
      limits,
    },
    upstream: { trusted_proxies: ranges, limits },
    admin: { limits },
    tracing: { trust: ranges },
  }
  const file = settingsFile(JSON.stringify(settings))
  const { code, stdout, stderr } = await runPiko(['config', 'check', 'server', file])
  expect(code).toBe(0)
  const warnings = (stdout + stderr).matchAll(/\/\d+ in (.*) matches no IPv4 address/g)
  expect(new Set(Array.from(warnings, ([, name]) => name))).toEqual(new Set(expected))
})
