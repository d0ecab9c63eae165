import fc from 'fast-check'
import { expect, test } from 'vitest'
import { anyCharacter } from '#test/support/runner/any-character.ts'
import { SecretText } from '../config/schema/secret-text.ts'
import { AccessLog } from './access-log.ts'
import type { LogConfig } from './settings.ts'
import { openLog } from './json-logger.ts'

const ALL = { allowList: [], blockList: [] }

/** A log that writes to this destination, and its lines without their time. */
function logged(
  format: LogConfig['format'],
  about: { isTerminal?: boolean; hasColors?: boolean } = {},
) {
  const lines: string[] = []
  const config: LogConfig = { level: 'info', format, subsystems: [] }
  const write = (line: string | Uint8Array) => lines.push(Buffer.from(line).toString())
  const log = openLog(config, { ...about, write })
  return { ...log, config, lines, texts: () => lines.map((line) => line.slice(25)) }
}

test('text: a line has time, level, subsystem, message and fields in this order', () => {
  const { logger, lines } = logged('text')
  logger.child('proxy', { node: 'n1' }).warn('slow request', { status: 504, path: '/a b' })
  expect(lines[0]).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z /)
  expect(lines[0]?.slice(25)).toBe('WARN  proxy slow request node=n1 status=504 path="/a b"\n')
})

test.each([
  ['auto', true, 'text'],
  ['auto', false, 'json'],
  ['json', true, 'json'],
  ['text', false, 'text'],
] as const)(
  'the log format %s with isTerminal=%s produces %s output',
  (format, isTerminal, expected) => {
    const { logger, lines } = logged(format, { isTerminal })
    logger.info('started')
    expect(lines[0]?.startsWith('{') === true ? 'json' : 'text').toBe(expected)
  },
)

test('text: a format change applies to existing loggers', () => {
  const { config, logger, lines, ...log } = logged('json')
  const child = logger.child('proxy', { node: 'n1' })
  child.info('before')
  log.configure({ ...config, format: 'text' })
  child.info('after')
  expect(JSON.parse(lines[0] ?? '')).toMatchObject({ msg: 'before', node: 'n1' })
  expect(lines[1]?.slice(25)).toBe('INFO  proxy after node=n1\n')
})

test('text: colors are only used when enabled', () => {
  const plain = logged('text')
  plain.logger.error('failed', { a: 1 })
  expect(plain.lines[0]).not.toContain('\u001b')
  const colored = logged('text', { hasColors: true })
  colored.logger.error('failed', { a: 1 })
  expect(colored.lines[0]).toContain('\u001b[31mERROR\u001b[0m failed')
})

test('text format: errors, secrets, lists and circular values are rendered as in the JSON format', () => {
  const { logger, texts } = logged('text')
  const circle: Record<string, unknown> = {}
  circle['self'] = circle
  const error = Object.assign(new Error('connect refused'), { code: 'ECONNREFUSED' })
  logger.info('a', { error, token: new SecretText('hunter2'), list: [1, 'b'], circle, size: 10n })
  expect(texts()[0]).toBe(
    'INFO  a error="connect refused" code=ECONNREFUSED token="***" list=[1,"b"] ' +
      'circle=[circular] size=10\n',
  )
})

test('text: any message stays on one line and cannot move the cursor', () => {
  const text = fc.string({ unit: anyCharacter, maxLength: 20 })
  fc.assert(
    fc.property(text, text, text, (message, key, value) => {
      const { logger, lines } = logged('text')
      logger.info(message, { [key]: value })
      new AccessLog(logger, {
        disable: false,
        level: 'info',
        maxLineBytes: 16_384,
        requestHeaders: ALL,
        responseHeaders: ALL,
      }).write({
        proto: 'HTTP/1.1',
        method: 'GET',
        host: value,
        target: key,
        requestHeaders: ['cookie', 'secret'],
        responseHeaders: [],
        status: 200,
        durationMs: 1.2,
        requestBytes: 120,
        responseBytes: 100,
      })
      expect(lines).toHaveLength(2)
      for (const line of lines) {
        // oxlint-disable-next-line no-control-regex -- None of these may be in a line.
        expect(line.slice(0, -1)).not.toMatch(/[\u0000-\u001f\u007f-\u009f\u2028-\u202e]/)
        expect(line.at(-1)).toBe('\n')
      }
    }),
  )
})

test('text: a request is logged on one short line, without headers', () => {
  const { logger, texts } = logged('text')
  const options = { disable: false, level: 'info', maxLineBytes: 16_384 } as const
  new AccessLog(logger.child('proxy.access'), {
    ...options,
    requestHeaders: ALL,
    responseHeaders: ALL,
  }).write({
    proto: 'HTTP/1.1',
    method: 'GET',
    host: 'my-endpoint.example.com',
    target: '/path?token=secret',
    requestHeaders: ['accept', 'text/html'],
    responseHeaders: [],
    status: 502,
    durationMs: 1.2345,
    requestBytes: 120,
    responseBytes: 100,
    attempts: 2,
    endpointId: 'my-endpoint',
    clientAddress: '192.0.2.7',
  })
  expect(texts()[0]).toBe(
    'WARN  proxy.access request endpoint=my-endpoint method=GET path=/path status=502 ' +
      'duration=1.235ms client=192.0.2.7 attempts=2\n',
  )
})

test('text: a request that reached no upstream has no attempts field', () => {
  const { logger, texts } = logged('text')
  const options = { disable: false, level: 'info', maxLineBytes: 16_384 } as const
  new AccessLog(logger, { ...options, requestHeaders: ALL, responseHeaders: ALL }).write({
    proto: 'HTTP/1.1',
    method: 'GET',
    host: 'a',
    target: '/',
    requestHeaders: [],
    responseHeaders: [],
    status: 502,
    durationMs: 1,
    requestBytes: 0,
    responseBytes: 0,
    attempts: 0,
  })
  expect(texts()[0]).not.toContain('attempts')
})
