import { expect, test } from 'vitest'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { Metrics } from '../../metrics/metrics.ts'
import { PortGate } from './port-gate.ts'
import { RevokedTokens } from '../tokens/revoked-tokens.ts'

test.each([
  ['missing', undefined, '(none)'],
  ['long', 'a'.repeat(10_000), 'a'.repeat(200)],
  ['deep', JSON.parse('['.repeat(100_000) + ']'.repeat(100_000)), expect.any(String)],
])('PortGate: a %s claim is logged only once, and truncated', (_what, found, shown) => {
  const logger = new RecordingLogger()
  const refusals = new Metrics().counterFamily('refusals_total', 'Refusals.', ['port', 'reason'])
  const revokedTokens = new RevokedTokens()
  const gate = new PortGate({ port: 'proxy', verifier: undefined, refusals, logger, revokedTokens })
  const failed = { claim: 'aud', found, expected: 'piko' }
  for (let i = 0; i < 3; i++) gate.refuse({ refused: 'invalid-token', failed })
  expect(logger.entries.map(({ fields }) => fields)).toEqual([
    { port: 'proxy', ...failed, found: shown },
  ])
})
