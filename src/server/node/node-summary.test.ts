import { expect, test } from 'vitest'
import { loadConfig } from '../../config/read/load-config.ts'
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
  return formatNodeSummary({ nodeId: 'n1', version: '1.2.3', addresses }, config)
}

test('formatNodeSummary: shows unauthenticated ports as open', () => {
  expect(summaryOf(['--admin.bind-addr', '127.0.0.1:8002'])).toBe(`
Piko 1.2.3, node n1

  proxy     :8000           clients    every host
  upstream  :8001           agents     every host
  admin     127.0.0.1:8002  operators  this machine
  gossip    :8003           nodes      every host

Dashboard: http://127.0.0.1:8002/ui/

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
