import { expect, test } from 'vitest'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { YoungGenerationGc } from '#io/net/loop/young-generation-gc.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '../../settings.ts'
import { NodeLimits } from './node-limits.ts'

const load = (...argv: string[]) => loadConfig(serverConfig, { argv })

test('NodeLimits: applies reloaded limits without a restart, and exempts newly configured load balancers', () => {
  const limits = new NodeLimits(load(), {
    metrics: new Metrics(),
    youngGc: YoungGenerationGc.enable(),
    logger: new RecordingLogger(),
    onLimitExceeded: () => {},
  })
  const { guard } = limits.forPort('proxy')
  guard.ban('203.0.113.1')
  limits.reload(load('--proxy.trusted-proxies=203.0.113.0/24', '--proxy.limits.flood-ban=1h'))
  guard.ban('203.0.113.2')
  guard.ban('198.51.100.1')
  expect(guard.bans().map(({ address }) => address)).toEqual(['203.0.113.1', '198.51.100.1'])
  expect(guard.bans()[1]?.leftMs).toBeGreaterThan(3_500_000)
  guard.close()
})
