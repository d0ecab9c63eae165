import { expect, test } from 'vitest'
import type { Stream } from '#core/yamux/session.ts'
import type { RequestBody } from '#io/net/edge/client-request.ts'
import { Upload, filterTrailers } from './upload.ts'

const BODY: RequestBody = {
  isComplete: false,
  isPaused: false,
  read: () => {},
  pause: () => {},
  resume: () => {},
  discard: () => {},
}

const streamInto = (pieces: Uint8Array[]) =>
  ({ write: (piece: Uint8Array) => pieces.push(piece) > 0 }) as Stream

test('Upload: if the end of a body arrives while waiting for a retry, it is buffered even above the replay buffer limit', () => {
  const upload = new Upload(BODY, streamInto([]), {
    framing: 'chunked',
    onData: () => {},
    onDone() {},
  })
  upload.data(new Uint8Array(65_526))
  expect(upload.rewind()).toBe(true)
  upload.end([])
  const pieces: Uint8Array[] = []
  upload.replayTo(streamInto(pieces), 'chunked')
  expect(Buffer.concat(pieces).toString()).toMatch(/^fff6\r\n.{65526}\r\n0\r\n\r\n$/)
})

test.each([
  ['length', 'length-and-trailers', 'hia: b\r\n\r\n'],
  ['length-and-trailers', 'length', 'hi'],
] as const)('Upload: a body sent as %s is replayed as %s', (framing, next, text) => {
  const upload = new Upload(BODY, streamInto([]), { framing, onData: () => {}, onDone() {} })
  upload.data(Buffer.from('hi'))
  upload.end(['a', 'b'])
  upload.rewind()
  const pieces: Uint8Array[] = []
  upload.replayTo(streamInto(pieces), next)
  expect(Buffer.concat(pieces).toString()).toBe(text)
})

test('filterTrailers: keeps only headers that are allowed as trailers', () => {
  const names = ['Host', 'Trailer', 'x-piko-forward', 'Transfer-Encoding', 'X-Real-IP', 'X_Host']
  const refused = [
    ...names,
    'Authorization',
    'Content-Length',
    'Remote_Groups',
    'X-Auth-Request-User',
  ].flatMap((name) => [name, 'x'])
  expect(filterTrailers(['X-Sum', '1', ...refused, 'b', '2'])).toEqual(['X-Sum', '1', 'b', '2'])
})
