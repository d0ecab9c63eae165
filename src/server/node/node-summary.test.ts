import { expect, test } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { formatNodeSummary } from './node-summary.ts'
import { serverConfig } from '../settings.ts'

function summaryOf(argv: readonly string[]): string {
  const config = loadConfig(serverConfig, { argv })
  const { proxy, upstream, admin, cluster } = config
  const addresses = {
    proxy: proxy.bindAddr,
    upstream: upstream.bindAddr,
    admin: admin.bindAddr,
    gossip: cluster.gossip.bindAddr,
  }
  const urls = { admin: 'http://127.0.0.1:8002', upstream: 'http://localhost:8001' }
  return formatNodeSummary({ nodeId: 'n1', version: '1.2.3', addresses, urls }, config)
}

test('formatNodeSummary: shows unauthenticated ports as open', () => {
  expect(summaryOf(['--admin.bind-addr', '127.0.0.1:8002'])).toBe(`
Piko 1.2.3, node n1

  proxy     :8000           clients    every host
  upstream  :8001           agents     every host
  admin     127.0.0.1:8002  operators  this machine
  gossip    :8003           nodes      every host

Dashboard: http://127.0.0.1:8002/ui/

Warning: the proxy, upstream and gossip ports are open to every host.
Run "piko server --dev" for local use, or "piko server doctor" for the fixes.

`)
})

test('formatNodeSummary: shows which credentials each authenticated port requires', () => {
  const key = '0123456789abcdef0123456789abcdef'
  const auth = ['--upstream.auth.hmac-secret-key', key]
  expect(summaryOf(auth)).toContain('agents     every host with a token\n')
  expect(summaryOf(auth)).toContain('nodes      closed: cluster.secret is not set\n')
  const secret = summaryOf([...auth, '--cluster.secret', key])
  expect(secret).toContain('nodes      every host with cluster.secret\n')
})

test('formatNodeSummary: warns only about open ports', () => {
  const flags = ['proxy', 'upstream', 'admin'].map(
    (port) => `--${port}.auth.hmac-secret-key=${'k'.repeat(32)}`,
  )
  expect(summaryOf(flags)).not.toContain('Warning')
  expect(summaryOf(flags.slice(1))).toContain('the proxy port is open')
})
