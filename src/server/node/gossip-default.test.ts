import { expect, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { formatHostPort } from '#std/host-port.ts'
import { settingsFile } from '#test/support/piko/piko.ts'
import { serverConfig } from '../settings.ts'

function loadGossipAddress(proxyAddress: string, cluster: string): string {
  const file = settingsFile(`proxy: { bind_addr: '${proxyAddress}' }\ncluster: { ${cluster} }`)
  return formatHostPort(loadConfig(serverConfig, { file }).cluster.gossip.bindAddr)
}

test.each([
  ['127.0.0.1:8000', '', '127.0.0.1:8003'],
  ['127.0.0.2:80', '', '127.0.0.2:8003'],
  ['[::1]:8000', '', '[::1]:8003'],
  ['localhost:8000', '', 'localhost:8003'],
  ['127.0.0.1:8000', 'gossip: { bind_addr: null }', '127.0.0.1:8003'],
  ['127.0.0.1:8000', "join: [localhost, '127.0.0.1:8013', '::1']", '127.0.0.1:8003'],
  ['127.0.0.1:8000', "gossip: { bind_addr: ':8003' }, join: [10.0.0.1]", ':8003'],
  ['127.0.0.1:8000', "gossip: { advertise_addr: '10.0.0.2:8003' }, join: [10.0.0.1]", ':8003'],
  ['10.0.0.2:8000', 'join: [10.0.0.1]', ':8003'],
  [':8000', '', ':8003'],
])('with the proxy port on %s and cluster { %s }, gossip is on %s', (proxy, cluster, expected) => {
  expect(loadGossipAddress(proxy, cluster)).toBe(expected)
})

test.each(['10.0.0.1', 'piko.internal:8003'])(
  'a node whose gossip port followed the proxy port to loopback refuses to join %s',
  (address) => {
    expect(() => loadGossipAddress('127.0.0.1:8000', `join: [localhost, '${address}']`)).toThrow(
      'set cluster.gossip.bind_addr',
    )
  },
)
