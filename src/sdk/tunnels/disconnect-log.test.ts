import { expect, test } from 'vitest'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { DisconnectLog } from './disconnect-log.ts'

test.each([
  [[30, 30.4, 29.9, 30], 1],
  [[3_600, 3_630, 3_590], 1],
  [[30, 30, 90, 30], 0],
  [[8, 8, 8], 0],
])('tunnels lost after %j s cause %i hints about connect.max_age', (ages, count) => {
  const logger = new RecordingLogger()
  const log = new DisconnectLog(logger, {})
  for (const seconds of ages) log.recordAge(seconds * 1_000)
  expect(
    logger.entries.filter(({ fields }) => fields.hint.includes('connect.max_age')),
  ).toHaveLength(count)
})
