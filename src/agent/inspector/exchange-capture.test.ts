import { expect, onTestFinished, test, vi } from 'vitest'
import { decodeLatin1 } from '#io/net/http/latin1.ts'
import { ExchangeCapture } from './exchange-capture.ts'

function begin({ status = 200, headers = [], framing = { kind: 'chunked' } } = {}) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const sent = []
  const stream = {
    isOpenEnded: true,
    write: (bytes) => sent.push(String(bytes)),
    end: () => sent.push('end'),
    decline: () => sent.push('decline'),
  }
  const capture = new ExchangeCapture(stream, { mayFailOver: true, onRequest: () => {} })
  const response = { status, hasSent100Continue: false }
  capture.begin({ head: { headers }, framing }, response, { decodeLatin1, trailerBytesMax: 100 })
  return { capture, sent }
}

test('ExchangeCapture: a streaming response flows, and only its end waits for the body', async () => {
  const { capture, sent } = begin()
  capture.write(Buffer.from('first'))
  await Promise.resolve()
  capture.write(Buffer.from('last'))
  capture.end()
  await vi.advanceTimersByTimeAsync(4_999)
  expect(sent).toEqual(['first'])
  vi.advanceTimersByTime(1)
  expect(sent).toEqual(['first', 'last', 'end'])
})

test.each([
  { framing: { kind: 'length', bytes: 65_537 } },
  { headers: ['Content-Type', 'application/grpc'] },
])('ExchangeCapture: nothing is held for %j', (request) => {
  const { capture, sent } = begin(request)
  capture.end()
  expect(sent).toEqual(['end'])
})

test('ExchangeCapture: a response is released once it exceeds the limit', () => {
  const { capture, sent } = begin({ status: 500 })
  capture.write(Buffer.alloc(65_536))
  expect(sent).toHaveLength(0)
  capture.write(Buffer.alloc(1))
  expect(sent).toHaveLength(2)
})

test.each([
  { headers: ['Expect', '100-continue'], framing: { kind: 'length', bytes: 10 } },
  { framing: { kind: 'chunked' } },
])('ExchangeCapture: %j is declined at once if waiting could prevent a failover', (request) => {
  const { capture, sent } = begin({ status: 502, ...request })
  capture.decline()
  expect(sent).toEqual(['decline'])
})
