import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { createServer as createTlsServer } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ABANDONED_REQUESTS_MAX, RESET_DELIVERY_TIMEOUT_MS } from '#core/yamux/config.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import { CONCURRENT_HANDSHAKES_MAX, HandshakeQueue } from '#io/net/pool/handshake-queue.ts'
import { SocketPool } from '#io/net/pool/socket-pool.ts'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { finishAbandonedRequest } from './abandoned-request.ts'

/** More than the kernel buffers for a service that does not read. */
const LARGE_BODY = Buffer.alloc(12 * 2 ** 20)
const CLIENT = '192.0.2.1'

const authority = new TestCa()
const certificate = readCertificate(authority.issue())
const ca = readFileSync(authority.cert)

/** A pool whose timeouts never fire on their own, and a service that the test plays. */
async function start(transport = 'TCP', options = {}) {
  const isTls = transport === 'TLS'
  const serverOptions = { ...certificate, allowHalfOpen: true }
  const server = isTls ? createTlsServer(serverOptions) : createServer(serverOptions)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const pool = new SocketPool({
    address: { host: '127.0.0.1', port: server.address().port },
    tls: isTls ? () => ({ connectOptions: (host) => ({ host, ca }) }) : undefined,
    reuse: 'all',
    idleSocketsMax: 1,
    ageMaxMs: 0,
    keepAliveMs: 0,
    flusher: new BatchFlusher(),
    ...options,
  })
  onTestFinished(() => {
    vi.useRealTimers()
    pool.close()
    server.close()
    expect([pool.abandonedCount, CLIENT_BUDGET.bufferedBytes]).toEqual([0, 0])
  })
  const accept = async () => {
    const [peer] = await once(server, isTls ? 'secureConnection' : 'connection')
    onTestFinished(() => void peer.destroy())
    return peer.on('error', () => {})
  }
  const acquire = () => pool.acquire({ drained() {} }, false)
  const abandon = async (body, socket = acquire()) => {
    socket.write('head')
    socket.write(body)
    return finishAbandonedRequest(socket, pool, CLIENT)
  }
  /** Returns both ends of an established connection. */
  const connect = async () => {
    const socket = acquire()
    const peer = await accept()
    await vi.waitUntil(() => socket.isUsable)
    return { socket, peer }
  }
  return { pool, accept, abandon, connect }
}

test.each(['TCP', 'TLS'])('a request is sent while its %s socket connects', async (transport) => {
  const { accept, abandon } = await start(transport)
  const finished = abandon(LARGE_BODY)
  const peer = await accept()
  peer.write('HTTP/1.1 100 Continue\r\n\r\n')
  expect(await buffer(peer)).toHaveLength(4 + LARGE_BODY.length)
  peer.end()
  await finished
})

test('a request is sent while its reused socket is being checked', async () => {
  const { pool, abandon, connect } = await start()
  const { socket, peer } = await connect()
  pool.release(socket)
  const finished = abandon('body')
  let text = ''
  await once(
    peer.on('data', (chunk) => (text += chunk)),
    'end',
  )
  peer.write('HTTP/1.1 200 OK\r\n')
  await finished
  expect(text).toBe('headbody')
})

test('a socket with nothing left to send is closed at once', async () => {
  const { abandon, connect } = await start()
  const { socket, peer } = await connect()
  await abandon('body', socket)
  expect([socket.socket.destroyed, String(await buffer(peer))]).toEqual([true, 'headbody'])
})

test.each([
  ['the deadline', () => vi.advanceTimersByTime(RESET_DELIVERY_TIMEOUT_MS)],
  ['an eviction', () => [...CLIENT_BUDGET.holders()][0].evict('budget')],
])('unread bytes are charged to their client until %s destroys the socket', async (_, end) => {
  const { abandon, connect } = await start()
  const { socket } = await connect()
  const finished = abandon(LARGE_BODY, socket)
  vi.advanceTimersByTime(RESET_DELIVERY_TIMEOUT_MS - 1)
  const holder = { client: CLIENT, bufferedBytes: 4 + LARGE_BODY.length }
  expect([...CLIENT_BUDGET.holders()]).toMatchObject([holder])
  end()
  await finished
  expect(socket.socket.destroyed).toBe(true)
})

test('a request that waits for a handshake slot is dropped', async () => {
  const handshakes = new HandshakeQueue()
  const { pool, abandon } = await start('TLS', { handshakes })
  for (let i = 0; i < CONCURRENT_HANDSHAKES_MAX; i++) handshakes.add('', () => {})
  await abandon('body')
  expect(pool.abandonedCount).toBe(0)
})

test.each([
  ['small', 'body'],
  ['large', LARGE_BODY.subarray(0, 100_000)],
])('%s requests beyond their limit are dropped', async (size, body) => {
  const countMax = ABANDONED_REQUESTS_MAX[size]
  const { pool, abandon } = await start('TCP', { dialer: { dial: () => () => {} } })
  const finished = Array.from({ length: countMax + 1 }, async () => abandon(body))
  await finished.at(-1)
  expect(pool.abandonedCount).toBe(countMax)
  vi.advanceTimersByTime(RESET_DELIVERY_TIMEOUT_MS)
  await Promise.all(finished)
})
