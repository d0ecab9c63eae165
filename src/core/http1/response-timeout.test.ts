import { expect, test } from 'vitest'
import { agentTimeoutMs, nodeTimeoutMs } from './response-timeout.ts'

test.each([
  ['5M', 300_000],
  ['300S', 300_000],
  ['300000m', 300_000],
  ['1H', 3_600_000],
  ['3601S', 3_600_000],
  ['99999999H', 3_600_000],
  ...['1n', '99999999u', '0S', '', '5', '5h', '-5M', '1.5H', '123456789S'].map((v) => [v, 120_000]),
])(
  'grpc-timeout "%s" turns the default timeout into %i ms and does not affect a custom timeout',
  (value, ms) => {
    const fields = ['Grpc-Timeout', value]
    expect([agentTimeoutMs(120_000, fields), nodeTimeoutMs(130_000, fields)]).toEqual([
      ms,
      ms + 1e4,
    ])
    expect([agentTimeoutMs(5_000, fields), nodeTimeoutMs(0, fields)]).toEqual([5_000, 0])
  },
)
