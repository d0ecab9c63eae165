import { expect, test } from 'vitest'
import type { StreamHandler } from '#core/yamux/stream.ts'
import type { MessageTransport } from './message-transport.ts'
import type { TransportHandler } from '../mux/transport.ts'
import { closeError, CloseCode } from './error.ts'
import { RESET_CODE, WebSocketStream } from './tcp-stream.ts'

/** One end of a WebSocket that records all calls. The test plays its peer. */
class FakeTransport implements MessageTransport {
  mutatesBuffers = false
  bufferedBytes = 0
  readonly log: string[] = []
  peer: TransportHandler | undefined

  start(handler: TransportHandler): void {
    this.peer = handler
  }

  send(pieces: readonly Uint8Array[], byteLength: number): void {
    const bytes = Buffer.concat(pieces, byteLength)
    this.log.push(byteLength > 20 ? `send ${byteLength}` : `send "${bytes.toString()}"`)
  }

  pause(): void {
    this.log.push('pause')
  }

  resume(): void {
    this.log.push('resume')
  }

  close(closeCode = 1000): void {
    this.log.push(`close ${closeCode}`)
  }

  closeAfterDelivery(): void {
    this.close()
  }

  destroy(): void {
    this.log.push('destroy')
  }
}

const ENDED = 'both directions ended'

function streamOf({ supportsHalfClose = true } = {}) {
  const transport = new FakeTransport()
  const stream = new WebSocketStream(transport, { supportsHalfClose })
  const heard: string[] = []
  const handler: StreamHandler = {
    data: (bytes) => heard.push(Buffer.from(bytes).toString()),
    end: () => heard.push('end'),
    drain: () => heard.push('drain'),
    reset: ({ code, cause }) => heard.push(code === 'ended' ? ENDED : `reset: ${String(cause)}`),
  }
  stream.attach(handler)
  const peer = transport.peer as TransportHandler
  return { transport, stream, heard, peer, sent: transport.log }
}

const bytesOf = (text: string) => Buffer.from(text)
const closed = (code: number) => closeError(code, '')

test('WebSocketStream: closes once both sides have half-closed', () => {
  const { stream, heard, peer, sent } = streamOf()
  stream.write(bytesOf('ours'))
  stream.end()
  peer.bytes(bytesOf('theirs'))
  peer.onEmptyMessage?.()
  expect(sent).toEqual(['send "ours"', 'send ""', 'close 1000'])
  peer.transportClosed(undefined)
  expect(heard).toEqual(['theirs', 'end'])
  expect(stream.isClosed).toBe(true)
})

test('WebSocketStream: the peer may half-close first', () => {
  const { stream, heard, peer, sent } = streamOf()
  peer.onEmptyMessage?.()
  expect([stream.peerEnded, stream.isClosed]).toEqual([true, false])
  stream.write(bytesOf('still here'))
  stream.end()
  expect(sent).toEqual(['send "still here"', 'send ""', 'close 1000'])
  expect(heard).toEqual(['end'])
})

test.each([RESET_CODE, CloseCode.normal, CloseCode.goingAway, CloseCode.abnormal])(
  'WebSocketStream: a Close frame with code %i is treated as a reset unless both directions ' +
    'have ended',
  (code) => {
    for (const hasEnded of [false, true]) {
      const { stream, heard, peer } = streamOf()
      if (hasEnded) stream.end()
      peer.transportClosed(closed(code))
      expect(heard).toEqual([expect.stringContaining('reset')])
      expect(stream.isClosed).toBe(true)
    }
  },
)

test.each([CloseCode.normal, CloseCode.abnormal])(
  'WebSocketStream: without half-close, a Close %i ends the stream cleanly',
  (code) => {
    const { heard, peer } = streamOf({ supportsHalfClose: false })
    peer.bytes(bytesOf('theirs'))
    peer.transportClosed(closed(code))
    expect(heard).toEqual(['theirs', 'end', ENDED])
  },
)

test('WebSocketStream: without half-close, end() closes the connection, and empty messages are ignored', () => {
  const { stream, heard, peer, sent } = streamOf({ supportsHalfClose: false })
  peer.onEmptyMessage?.()
  stream.end()
  expect(sent).toEqual(['close 1000'])
  peer.transportClosed(undefined)
  expect(heard).toEqual(['end'])
})

test('WebSocketStream: without half-close, nothing is sent after the peer’s Close', () => {
  const { stream, heard, peer, sent } = streamOf({ supportsHalfClose: false })
  peer.transportClosed(undefined)
  expect(stream.isClosed).toBe(true)
  expect(stream.write(bytesOf('a little'))).toBe(true)
  expect(heard).toEqual(['end', ENDED])
  expect(sent).toEqual([])
})

test('WebSocketStream: reset() closes with a dedicated close code and calls no handler', () => {
  const { stream, heard, peer, sent } = streamOf()
  stream.reset()
  stream.write(bytesOf('unsaid'))
  stream.end()
  peer.bytes(bytesOf('unheard'))
  peer.transportClosed(closed(CloseCode.normal))
  expect(sent).toEqual([`close ${RESET_CODE}`])
  expect(heard).toEqual([])
})

test.each(['bytes', 'onEmptyMessage'] as const)(
  "WebSocketStream: %s after the peer's FIN is a protocol violation",
  (call) => {
    const { heard, peer, sent } = streamOf()
    peer.onEmptyMessage?.()
    peer[call]?.(bytesOf('more'))
    expect(sent).toEqual(['close 1002'])
    expect(heard).toEqual(['end', 'reset: Error: the peer sent data after half-closing the stream'])
  },
)

test('WebSocketStream: pauses reading while too many bytes are unconsumed', () => {
  const { stream, peer, sent } = streamOf()
  const chunk = Buffer.alloc(64 * 1024)
  for (let i = 0; i < 5; i++) peer.bytes(chunk)
  expect(sent).toEqual(['pause'])
  for (let i = 0; i < 5; i++) stream.consumed(chunk.length)
  expect(sent).toEqual(['pause', 'resume'])
  expect(stream.receivedBytes).toBe(5 * chunk.length)
})

test('WebSocketStream: signals backpressure until a full transport has drained', () => {
  const { transport, stream, heard, peer } = streamOf()
  transport.bufferedBytes = 1024 * 1024
  expect(stream.write(Buffer.alloc(20_000))).toBe(false)
  transport.bufferedBytes = 0
  peer.drained()
  peer.drained()
  expect(heard).toEqual(['drain'])
})

test('WebSocketStream: a writer that ignores backpressure still gets its drain event', () => {
  const { transport, stream, heard, peer } = streamOf()
  transport.bufferedBytes = 1024 * 1024
  expect(stream.write(bytesOf('a'))).toBe(false)
  transport.bufferedBytes = 20
  expect(stream.write(bytesOf('b'))).toBe(false)
  transport.bufferedBytes = 0
  peer.drained()
  expect(heard).toEqual(['drain'])
})

test('WebSocketStream: a client copies written bytes, because masking overwrites them', () => {
  const { transport, stream } = streamOf()
  const pieces: Uint8Array[] = []
  transport.send = (sent) => void pieces.push(...sent)
  const bytes = Buffer.alloc(20_000, 1)
  stream.write(bytes)
  transport.mutatesBuffers = true
  stream.write(bytes)
  expect(pieces.map(({ buffer }) => buffer === bytes.buffer)).toEqual([false, true, false])
})

test('WebSocketStream: splits a large write into messages of at most 256 KiB', () => {
  const { stream, sent } = streamOf()
  stream.write(Buffer.alloc(600 * 1024))
  expect(sent).toEqual(['send 262144', 'send 262144', 'send 90112'])
})
