import { expect, test } from 'vitest'
import { RecordingLogger } from '../support/piko/recording-logger.ts'

test("child loggers record into the parent's entries, with their subsystem and fields", () => {
  const logger = new RecordingLogger()
  logger.info('started')
  logger.child('proxy', { node: 'n1' }).child('access').warn('slow', { status: 504 })
  expect(logger.messages).toEqual(['started', 'slow'])
  expect(logger.entries[1]).toEqual({
    level: 'warn',
    subsystem: 'proxy.access',
    message: 'slow',
    fields: { node: 'n1', status: 504 },
  })
})
