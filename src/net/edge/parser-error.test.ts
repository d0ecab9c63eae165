import { createServer } from 'node:http'
import { once } from 'node:events'
import { connect, type AddressInfo } from 'node:net'
import { expect, test } from 'vitest'
import { parserErrorKind, parserErrorResponse } from './parser-error.ts'

/**
 * The error of node:http's parser for the bytes of a client. `null` ends the client's direction.
 */
async function parserError(...sent: (string | null)[]): Promise<Error> {
  const server = createServer({ maxHeaderSize: 1_024 }, (request) => request.resume())
  const failed = once(server, 'clientError')
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  client.on('error', () => {})
  for (const bytes of sent) {
    if (bytes === null) client.end()
    else client.write(bytes)
  }
  const [error] = (await failed) as [Error]
  client.destroy()
  server.closeAllConnections()
  server.close()
  return error
}

const HEAD = 'POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n'

test.each([
  ['a long head', [`GET / HTTP/1.1\r\nA: ${'a'.repeat(2_000)}\r\n`], 'head-too-large', 431],
  ['a long chunk extension', [`${HEAD}1;${'a'.repeat(20_000)}`], 'chunk-too-large', 413],
  ['an end within a head', ['GET / HTTP/1.1\r\n', null], 'broken-off', 400],
  ['bytes that are not HTTP', ['\x16\x03\x01 hello\r\n\r\n'], 'malformed', 400],
  ['a chunk size that is not a number', [`${HEAD}x\r\n`], 'malformed', 400],
] as const)('parserErrorKind: %s', async (_name, sent, kind, status) => {
  const error = await parserError(...sent)
  expect(parserErrorKind(error)).toBe(kind)
  expect(parserErrorResponse(error).status).toBe(status)
})

test('parserErrorKind: a head that does not come in time is late, with a 408', () => {
  const error = Object.assign(new Error(), { code: 'ERR_HTTP_REQUEST_TIMEOUT' })
  expect(parserErrorKind(error)).toBe('late')
  expect(parserErrorResponse(error)).toMatchObject({ status: 408, error: 'request timeout' })
})

test('parserErrorKind: a connection that failed is broken off', () => {
  expect(parserErrorKind(Object.assign(new Error(), { code: 'ECONNRESET' }))).toBe('broken-off')
})

test('parserErrorResponse: each code of the parser has a text; an unknown one is malformed', () => {
  const text = (code: string): string =>
    parserErrorResponse(Object.assign(new Error(), { code })).error
  expect(text('HPE_INVALID_METHOD')).toBe('unknown method')
  expect(text('HPE_INVALID_CHUNK_SIZE')).toBe('invalid chunk size')
  expect(text('HPE_OF_A_LATER_RUNTIME')).toBe('malformed request')
})
