import { closeSync, openSync } from 'node:fs'
import { PassThrough } from 'node:stream'
import fc from 'fast-check'
import { pino } from 'pino'
import { expect, onTestFinished, test, vi } from 'vitest'
import { skipWithout } from '#test/support/runner/skip-without.ts'
import { SecretText } from '../config/schema/secret-text.ts'
import { CodedError } from '#std/errors.ts'
import { FdWriter } from './fd-writer.ts'
import { openLog, serializeFields } from './json-logger.ts'
import type { LogFields } from './logger.ts'
import type { LogConfig } from './settings.ts'

function logged(config: Partial<LogConfig> = {}) {
  const lines: string[] = []
  const log = openLog(
    { level: 'info', format: 'json', subsystems: [], ...config },
    { write: (line) => lines.push(Buffer.from(line).toString()) },
  )
  const entries = () => lines.map((line) => JSON.parse(line) as Record<string, unknown>)
  return { ...log, lines, entries, messages: () => entries().map(({ msg }) => msg) }
}

test('a line has level, ts, subsystem and msg in this order, then the fields', () => {
  const { logger, lines } = logged()
  logger.child('proxy').child('access', { node: 'n1' }).info('request', { status: 200 })
  expect(lines[0]).toMatch(
    /^\{"level":"info","ts":"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z",.*\}\n$/,
  )
  expect(lines[0]).toContain(
    '"subsystem":"proxy.access","node":"n1","msg":"request","status":200}\n',
  )
})

test('messages below the configured log level are not written', () => {
  const { logger, messages } = logged({ level: 'warn' })
  logger.debug('a')
  logger.info('b')
  logger.warn('c')
  logger.error('d')
  expect(messages()).toEqual(['c', 'd'])
  expect(logger.isEnabled('info')).toBe(false)
  expect(logger.isEnabled('warn')).toBe(true)
})

test('a subsystem in the subsystems list and its children log at every level, but similarly named subsystems do not', () => {
  const { logger, messages } = logged({ level: 'error', subsystems: ['proxy'] })
  logger.child('proxy').debug('itself')
  logger.child('proxy').child('access').debug('below')
  logger.child('proxy.http').child('access').debug('further below')
  logger.child('proxying').debug('another')
  logger.debug('root')
  expect(messages()).toEqual(['itself', 'below', 'further below'])
})

test('a level change applies to existing loggers', () => {
  const log = logged()
  const { logger, messages } = log
  const gossip = logger.child('gossip')
  gossip.debug('before')
  log.configure({ level: 'error', format: 'json', subsystems: ['gossip'] })
  gossip.debug('after')
  logger.warn('elsewhere')
  expect(messages()).toEqual(['after'])
})

test('an error is logged as its message, causes and code', () => {
  const { logger, entries } = logged()
  const cause = Object.assign(new Error('connect refused'), { code: 'ECONNREFUSED' })
  const error = new CodedError('dial', 'cannot reach node', { cause })
  logger.warn('a', { error })
  logger.warn('b', { first: cause })
  expect(entries()).toMatchObject([
    { error: 'cannot reach node: connect refused', code: 'dial' },
    { first: { error: 'connect refused', code: 'ECONNREFUSED' } },
  ])
})

test('secrets are masked, circular values do not throw, and reserved field names are renamed', () => {
  const { logger, lines, entries } = logged()
  const circle: Record<string, unknown> = {}
  circle['self'] = circle
  logger.info('a', { token: new SecretText('hunter2'), circle, level: 'high', size: 10n })
  expect(lines[0]).not.toContain('hunter2')
  expect(entries()).toMatchObject([{ level: 'info', msg: 'a', token: '***', level_: 'high' }])
})

test('a destination that throws or fails does not crash the program', async () => {
  const config = { level: 'info', format: 'json', subsystems: [] } as const
  const throwing = openLog(config, {
    write: () => {
      throw new Error('broken')
    },
  })
  throwing.logger.info('lost')
  const stream = new PassThrough()
  openLog(config, stream)
  stream.destroy(new Error('EPIPE'))
  await expect(throwing.close()).resolves.toBeUndefined()
})

test('a full disk drops log lines without crashing the process', async () => {
  skipWithout('/dev/full')
  const fd = openSync('/dev/full', 'w')
  const writer = new FdWriter(fd)
  const log = openLog({ level: 'info', format: 'json', subsystems: [] }, writer)
  log.logger.info('one')
  log.logger.info('two')
  await log.close()
  expect(writer.lostLines).toBe(2)
  closeSync(fd)
})

function parsed(fields: LogFields): unknown {
  return JSON.parse(`{"level":30${serializeFields(fields)}}`)
}

function parsedFromPino(fields: LogFields): unknown {
  let line = ''
  pino({ base: null, timestamp: false }, { write: (text) => (line = text) }).info(fields)
  return JSON.parse(line)
}

test("serializeFields: output parses to the same values as pino's", () => {
  const value = fc.oneof(fc.anything({ withDate: true }), fc.bigInt())
  fc.assert(
    fc.property(value, value, (a, b) => {
      const fields = { a, 'b "\n': b }
      expect(parsed(fields)).toEqual(parsedFromPino(fields))
    }),
  )
})

test('serializeFields: a repeated reference is not treated as circular', () => {
  const twice = { size: 1n }
  const circle: Record<string, unknown> = { first: twice, second: [twice] }
  circle['inner'] = { circle }
  expect(serializeFields({ circle })).toBe(
    ',"circle":{"first":{"size":1},"second":[{"size":1}],"inner":{"circle":"[Circular]"}}',
  )
  expect(parsed({ circle })).toEqual(parsedFromPino({ circle }))
})

test('serializeFields: a value that throws does not affect other fields', () => {
  const broken = {
    toJSON: () => {
      throw new Error('broken')
    },
  }
  expect(serializeFields({ broken, absent: undefined, n: 1 })).toBe(
    ',"broken":"[unreadable]","n":1',
  )
})

test('an encoded line equals an ordinary one, whatever was logged just before', () => {
  const lines = []
  const write = (line) => lines.push(Buffer.from(line).toString())
  const { logger } = openLog({ level: 'info', subsystems: [], format: 'json' }, { write })
  const loggers = [logger.child('a'), logger.child('é')]
  onTestFinished(() => void vi.useRealTimers())
  const entry = fc.tuple(
    fc.nat(1),
    fc.constantFrom('info', 'warn'),
    fc.constantFrom('one', 'two'),
    fc.constantFrom(1_000, 1_007, 999),
    fc.constantFrom('', 'x', 'x'.repeat(70_000)),
  )
  fc.assert(
    fc.property(entry, ([index, level, message, nowMs, value]) => {
      vi.setSystemTime(nowMs)
      loggers[index].writeEncoded(level, message, Buffer.from(`"value":"${value}"`))
      loggers[index][level](message, { value })
      const [encoded, ordinary] = lines.splice(0)
      expect(encoded).toBe(ordinary)
      expect(JSON.parse(encoded).ts).toBe(new Date(nowMs).toISOString())
    }),
    { numRuns: 300 },
  )
})
