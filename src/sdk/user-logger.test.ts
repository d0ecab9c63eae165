import { Writable } from 'node:stream'
import { pino } from 'pino'
import { expect, test, vi } from 'vitest'
import { collectProcessWarnings } from '#test/support/runner/process-warnings.ts'
import { uncaughtErrors } from '#test/support/runner/uncaught-errors.ts'
import { wrapUserLogger, warn } from './user-logger.ts'

const FIELDS = { 'endpoint-id': 'my-endpoint', reason: '401: invalid token', code: 'unauthorized' }

/** A stream that keeps the lines of a logger. */
function lines(): { stream: Writable; texts: string[] } {
  const texts: string[] = []
  const stream = new Writable({
    write(chunk, _encoding, done) {
      texts.push(String(chunk))
      done()
    },
  })
  return { stream, texts }
}

test('wrapUserLogger: passes the message and all fields to pino', () => {
  const { stream, texts } = lines()
  wrapUserLogger(pino(stream))?.warn('disconnected', FIELDS)
  wrapUserLogger(pino(stream).child({ app: 'a' }))?.warn('disconnected', FIELDS)
  const records = texts.map((text) => JSON.parse(text) as unknown)
  expect(records).toEqual([
    expect.objectContaining({ msg: 'disconnected', ...FIELDS }),
    expect.objectContaining({ msg: 'disconnected', app: 'a', ...FIELDS }),
  ])
})

test('wrapUserLogger: calls a non-pino logger with the message first and the fields second', () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
  wrapUserLogger(logger)?.warn('disconnected', FIELDS)
  expect(logger.warn).toHaveBeenCalledExactlyOnceWith('disconnected', FIELDS)
})

test("wrapUserLogger: a logger's exception surfaces as an uncaught exception", async () => {
  const errors = uncaughtErrors()
  const broken = new Error('the log is full')
  const fail = (): void => {
    throw broken
  }
  wrapUserLogger({ debug: fail, info: fail, warn: fail, error: fail })?.info('connected')
  await new Promise(setImmediate)
  expect(errors).toEqual([broken])
})

test('warn: emits a single process warning when there is no logger', async () => {
  const warnings = collectProcessWarnings('cannot connect')
  for (const listener of ['a', 'b'])
    warn(undefined, 'cannot connect', { url: 'http://a', listener })
  await new Promise(setImmediate)
  expect(warnings.map(({ name, message }) => [name, message])).toEqual([
    ['PikoWarning', 'cannot connect (url=http://a, listener=a)'],
  ])
})
