import { expect, test } from 'vitest'
import { loadConfig, loadValue } from '#io/config/read/load-config.ts'
import { findChangedSettings } from '#io/config/reload/changed-settings.ts'
import { buildDevConfig } from './dev-settings.ts'
import { serverConfig } from '../settings.ts'

const devConfig = buildDevConfig('warn')

test('buildDevConfig: only the default listen addresses, log level and grace period differ', () => {
  const changes = findChangedSettings(
    serverConfig,
    loadValue(serverConfig, {}),
    loadValue(devConfig, {}),
  )
  expect(Object.fromEntries(changes.map(({ path, value }) => [path.join('.'), value]))).toEqual({
    'proxy.bind_addr': { host: '127.0.0.1', port: 8_000 },
    'upstream.bind_addr': { host: '127.0.0.1', port: 8_001 },
    'admin.bind_addr': { host: '127.0.0.1', port: 8_002 },
    'cluster.gossip.bind_addr': { host: '127.0.0.1', port: 8_003 },
    'log.level': 'warn',
    grace_period: 2_000,
  })
})

test.each([
  'proxy.bind-addr',
  'proxy.redirect-addr',
  'upstream.bind-addr',
  'admin.bind-addr',
  'cluster.gossip.bind-addr',
  'acme.dns.bind-addr',
])('buildDevConfig: --%s must be a loopback address', (flag) => {
  for (const host of ['', '0.0.0.0', '[::]', '10.0.0.1', '127.0.0.1.example']) {
    const load = () => loadConfig(devConfig, { argv: [`--${flag}=${host}:9`] })
    expect(load).toThrow('use 127.0.0.1:9, or remove --dev')
  }
})

test.each(['127.0.0.2:9', '[::1]:9', 'localhost:9'])('buildDevConfig: accepts %s', (address) => {
  const admin = { bind_addr: address, advertise_addr: 'piko.example:9' }
  expect(loadValue(devConfig, { admin }).admin.bindAddr.port).toBe(9)
})
