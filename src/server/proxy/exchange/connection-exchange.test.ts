import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { FakeSocket, settled } from '#test/support/fakes/fake-socket.ts'
import {
  FakePort,
  type FakeUpstream,
  fakeUpstream,
  routeTo,
} from '#test/support/fakes/fake-upstream.ts'
import type { TransportHandler } from '#io/mux/transport.ts'
import type { MessageTransport } from '#io/websocket/message-transport.ts'
import { ConnectionExchange } from './connection-exchange.ts'

const TIMEOUT_MS = 10_000

beforeEach(() => {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'],
  })
})

afterEach(() => {
  vi.useRealTimers()
})

/** A fake client WebSocket that records its messages. */
class FakeTransport implements MessageTransport {
  handler: TransportHandler | undefined
  readonly messages: string[] = []
  closeCode: number | undefined
  readonly bufferedBytes = 0
  readonly mutatesBuffers = false

  start(handler: TransportHandler): void {
    this.handler = handler
  }
  send(pieces: readonly Uint8Array[]): void {
    const message = Buffer.concat(pieces.map((piece) => Buffer.from(piece)))
    this.messages.push(message.toString())
  }
  close(closeCode = 1_000): void {
    this.closeCode = closeCode
  }
  closeAfterDelivery(): void {
    this.close()
  }

  destroy(): void {}
  pause(): void {}
  resume(): void {}
}

/** Sets up a client that has requested a TCP connection. */
function asked(
  { early = '', isTenantDeleted = false } = {},
  ...picks: (FakeUpstream | undefined)[]
) {
  const [upstream = fakeUpstream()] = picks
  const port = new FakePort(...(picks.length > 0 ? picks : [upstream]))
  const client = new FakeSocket()
  onTestFinished(() => void client.destroy())
  const transport = new FakeTransport()
  const events: string[] = []
  const request = {
    protocol: 'HTTP/1.1' as const,
    method: 'GET',
    target: '/',
    host: 'e',
    endpointId: 'e',
    headers: [],
  }
  const exchange = new ConnectionExchange(
    client.asSocket,
    {
      sharedState: port,
      request: { ...request, isRoutedByHost: false, kind: 'tcp-websocket', body: 'none' },
      timeoutMs: TIMEOUT_MS,
      release: () => events.push('release'),
    },
    {
      earlyData: Buffer.from(early),
      webSocket: {
        supportsHalfClose: true,
        accept: (bytes, { 'x-piko-half-close': supportsHalfClose }, opened) => {
          events.push(`accept ${bytes.toString()}${supportsHalfClose ? '' : 'without half-close'}`)
          if (!isTenantDeleted) opened(transport)
        },
        onFlood: () => events.push('flooded'),
      },
      counters: {
        recordOpened: () => events.push('connected'),
        recordClosed: () => events.push('closed'),
      },
      connections: { add: () => {}, remove: () => {} },
    },
  )
  client.once('close', () => exchange.onClientDone())
  exchange.start(routeTo('', { kind: 'connection' }))
  return { port, client, upstream, exchange, transport, events }
}

test('TCP: connects the client once an upstream accepts the stream', async () => {
  const { upstream, events, exchange, client } = asked({ early: 'first' })
  expect(upstream.stream.calls).toEqual(['open'])
  expect(events).toEqual([])
  client.receive(' second')
  await settled()
  upstream.stream.opened()
  expect(events).toEqual(['accept first second', 'connected'])
  expect(exchange.status).toBe(101)
  expect(client.keepAliveMs).toBeGreaterThan(0)
})

test('TCP: if the upstream supports connect confirmation, waits until the upstream has connected to the service', () => {
  const { upstream, events } = asked({}, fakeUpstream({ confirms: true }))
  upstream.stream.opened()
  expect(events).toEqual([])
  upstream.stream.confirmed()
  expect(events).toEqual(['accept ', 'connected'])
})

test('TCP: data from the service counts as connection confirmation and is delivered to the client first', () => {
  const { upstream, events, transport, exchange } = asked({}, fakeUpstream({ confirms: true }))
  upstream.stream.send('220 ready')
  expect(events).toEqual(['accept ', 'connected'])
  expect(transport.messages.join('')).toContain('220 ready')
  expect(upstream.stream.consumedBytes).toBe(9)
  expect(exchange.toClientBytes).toBe(9)
  upstream.stream.confirmed()
  expect(events).toHaveLength(2)
})

test('TCP: forwards data in both directions and reports the byte counts', async () => {
  const { port, upstream, transport, exchange, events, client } = asked()
  upstream.stream.opened()
  transport.handler?.bytes(Buffer.from('hello'))
  expect(upstream.stream.written).toBe('hello')
  upstream.stream.send('world!')
  expect(transport.messages.join('')).toContain('world!')
  expect([exchange.fromClientBytes, exchange.toClientBytes, exchange.progress]).toEqual([5, 6, 6])
  client.destroy()
  await settled()
  expect(events).toEqual(['accept ', 'connected', 'closed', 'release'])
  expect(port.outcomes).toMatchObject([
    { status: 101, requestBytes: 5, responseBytes: 6, attempts: 1, reason: undefined },
  ])
})

test('TCP: a half-close leaves the other direction open', () => {
  const { upstream, transport, exchange } = asked()
  upstream.stream.opened()
  upstream.stream.sendEnd()
  expect(transport.messages).toHaveLength(1)
  expect(transport.closeCode).toBeUndefined()
  transport.handler?.bytes(Buffer.from('more'))
  expect(upstream.stream.written).toBe('more')
  expect(exchange.hasClientEnded).toBe(false)
  transport.handler?.onEmptyMessage?.()
  expect(exchange.hasClientEnded).toBe(true)
  expect(upstream.stream.calls).toEqual(['open', 'end'])
  expect(transport.closeCode).toBe(1_000)
})

test('TCP: an upstream without half-close support closes both directions', () => {
  const { upstream, transport, events } = asked({}, fakeUpstream({ supportsHalfClose: false }))
  upstream.stream.opened()
  expect(events).toEqual(['accept without half-close', 'connected'])
  upstream.stream.sendEnd()
  expect(transport.closeCode).toBe(1_000)
})

test('TCP: a failed tunnel stream resets the client connection', () => {
  const { upstream, transport } = asked()
  upstream.stream.opened()
  upstream.stream.fail('reset')
  expect(transport.closeCode).toBe(4_001)
})

test('TCP: retries on another upstream if the first cannot reach its service', () => {
  const [first, second] = [fakeUpstream({ confirms: true }), fakeUpstream()]
  const { port, events } = asked({}, first, second)
  first.stream.opened()
  first.stream.fail('declined')
  expect(port.healthyOnly).toEqual([false, true])
  // The second upstream cannot confirm, so accepting the stream is enough.
  second.stream.opened()
  expect(events).toEqual(['accept ', 'connected'])
})

test('TCP: returns 502 if no upstream accepts the connection', async () => {
  const { port, client, upstream, events } = asked({}, fakeUpstream(), undefined)
  upstream.stream.fail('declined')
  await settled()
  expect(client.sent).toContain('HTTP/1.1 502')
  expect(client.sent).toContain('upstream unreachable')
  vi.advanceTimersByTime(3_000)
  await settled()
  expect(events).toEqual(['closed', 'release'])
  expect(port.outcomes).toMatchObject([
    { status: 502, reason: expect.stringContaining('could not connect to its service') },
  ])
})

test('TCP: returns 504 on a connect timeout, but an established connection never times out', async () => {
  const late = asked()
  vi.advanceTimersByTime(TIMEOUT_MS + 200)
  await settled()
  expect(late.client.sent).toContain('HTTP/1.1 504')
  expect(late.upstream.stream.calls).toEqual(['open', 'reset'])
  const connected = asked()
  connected.upstream.stream.opened()
  vi.advanceTimersByTime(10 * TIMEOUT_MS)
  expect(connected.transport.closeCode).toBeUndefined()
})

test('TCP: resets the stream if the client disconnects before it is connected', async () => {
  const { port, client, upstream } = asked()
  client.receiveEnd()
  await settled()
  expect(upstream.stream.calls).toEqual(['open', 'reset'])
  expect(port.outcomes).toMatchObject([{ status: 499, reason: 'client closed' }])
})

test('TCP: a client that disconnects just as the service connects is logged as 499', async () => {
  const { port, client, upstream, events } = asked({ isTenantDeleted: true })
  upstream.stream.opened()
  expect(upstream.stream.calls).toEqual(['open', 'reset'])
  client.destroy()
  await settled()
  expect(events).not.toContain('connected')
  expect(port.outcomes).toMatchObject([{ status: 499, reason: 'client closed' }])
})

test('TCP: shutdown aborts the client connection, but the service still gets the data already sent', () => {
  const { upstream, transport, exchange } = asked()
  upstream.stream.opened()
  exchange.abortAbandonedConnection()
  expect(upstream.stream.calls).toEqual(['open', 'finish'])
  expect(transport.closeCode).toBe(4_001)
})

test('TCP: a rejected connection stays rejected even if the upstream later confirms the connection', async () => {
  const { client, exchange, upstream } = asked({}, fakeUpstream({ confirms: true }))
  exchange.reply({ status: 400, error: 'malformed', kind: 'request' })
  upstream.stream.confirmed()
  await settled()
  expect(client.sent).toContain('HTTP/1.1 400')
  expect(exchange.status).toBe(400)
})
