import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { BatchFlusher } from '../loop/batch-flusher.ts'
import { HandshakeQueue, CONCURRENT_HANDSHAKES_MAX } from './handshake-queue.ts'
import { SocketPool } from './socket-pool.ts'

const nextTurn = async () => new Promise((resolve) => setImmediate(resolve))

const authority = new TestCa()
const certificate = readCertificate(authority.issue())
const ca = readFileSync(authority.cert)

/**
 * A pool for an echo service, where a quiet client uses one connection and all handshake slots are
 * taken.
 */
async function start(reuse = 'all') {
  const server = createServer(certificate, (socket) => socket.on('error', () => {}).pipe(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const handshakes = new HandshakeQueue()
  const tls = vi.fn(() => ({ connectOptions: (host) => ({ host, ca }) }))
  const address = { host: '127.0.0.1', port: server.address().port }
  const options = {
    address,
    tls,
    handshakes,
    reuse,
    idleSocketsMax: 10,
    ageMaxMs: 0,
    keepAliveMs: 0,
  }
  const pool = new SocketPool({ ...options, idleTimeoutMs: 600_000, flusher: new BatchFlusher() })
  onTestFinished(() => {
    vi.useRealTimers()
    pool.close()
    server.close()
  })
  const ask = (client: string, isReplayable = true) => {
    let onData
    const echoed = new Promise((resolve) => {
      onData = (bytes) => resolve(String(bytes))
    })
    const pooled = pool.acquire({ client, onData, onLost() {}, ended() {} }, isReplayable)
    pooled.write(client)
    onTestFinished(() => pooled.destroy())
    return { pooled, echoed }
  }
  const { pooled: used, echoed } = ask('quiet')
  await echoed
  await nextTurn()
  const places: (() => void)[] = []
  for (let i = 0; i < CONCURRENT_HANDSHAKES_MAX; i++)
    handshakes.add('', (over) => places.push(over))
  expect(places.length).toBe(CONCURRENT_HANDSHAKES_MAX)
  return { pool, ask, used, tls, freePlace: () => places.pop()?.() }
}

test('SocketPool: dials are queued, and a cancelled dial is skipped', async () => {
  const { ask, tls, freePlace } = await start()
  ask('noisy').pooled.destroy()
  const waiting = [ask('noisy'), ask('noisy')]
  freePlace()
  for (const { echoed } of waiting) expect(await echoed).toBe('noisy')
  expect(tls).toHaveBeenCalledTimes(3)
})

test.each([true, false])(
  'SocketPool: a queued request takes over a connection released by the same client ' +
    '(replayable: %s)',
  async (isReplayable) => {
    const { pool, ask, used } = await start()
    const { socket } = used
    ask('noisy')
    const { pooled, echoed } = ask('quiet', isReplayable)
    pool.release(used)
    expect(await echoed).toBe('quiet')
    expect([pooled.socket === socket, pooled.isReused]).toEqual([true, true])
  },
)

test('SocketPool: a client with queued requests does not take idle connections, so other clients can use them', async () => {
  const { pool, ask, used } = await start()
  ask('noisy')
  pool.release(used)
  await nextTurn()
  expect(ask('noisy').pooled.socket).toBeUndefined()
  expect(ask('quiet').pooled).toBe(used)
})

test('SocketPool: a connection that closes right after its release is not handed to a queued request', async () => {
  const { pool, ask, used } = await start()
  const { pooled } = ask('quiet')
  pool.release(used)
  used.destroy()
  await nextTurn()
  expect(pooled.socket).toBeUndefined()
})

test('SocketPool: a queued request that requires a new connection is not given a released connection', async () => {
  const { pool, ask, used } = await start('idempotent')
  const { pooled } = ask('quiet', false)
  pool.release(used)
  await nextTurn()
  expect(pooled.socket).toBeUndefined()
})
