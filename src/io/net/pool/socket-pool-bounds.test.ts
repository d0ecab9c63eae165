import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { readCertificate, TestCa } from '#test/support/tls/certificates.ts'
import { BatchFlusher } from '../loop/batch-flusher.ts'
import { SocketDialer } from '../socket/socket-dialer.ts'
import { HandshakeQueue } from './handshake-queue.ts'
import { SocketPool } from './socket-pool.ts'

const authority = new TestCa()
const certificate = readCertificate(authority.issue())
const ca = readFileSync(authority.cert)

async function startEcho(isTls = false) {
  const echo = (socket) => socket.on('error', () => {}).pipe(socket)
  const server = isTls ? createTlsServer(certificate, echo) : createServer(echo)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const tls = isTls ? () => ({ connectOptions: (host) => ({ host, ca }) }) : undefined
  return { address: { host: '127.0.0.1', port: server.address().port }, tls }
}

const OPENERS = {
  GET: (pool, user) => pool.acquire(user, true),
  POST: (pool, user) => pool.acquire(user, false),
  retry: (pool, user) => pool.dial(user),
  upgrade: (pool, user) => pool.dialDetachable(user),
}

/** Creates a pool, and calls `onDial` with the number of its open sockets after each dial. */
function createPool(options, onDial = (_openCount) => {}) {
  const sockets = []
  const dialer = new SocketDialer({
    connect(connectOptions) {
      sockets.push(connect(connectOptions))
      onDial(sockets.filter(({ destroyed }) => !destroyed).length)
      return sockets.at(-1)
    },
  })
  const pool = new SocketPool({
    dialer,
    reuse: 'all',
    idleSocketsMax: 10,
    idleTimeoutMs: 90_000,
    ageMaxMs: 0,
    keepAliveMs: 0,
    flusher: new BatchFlusher(),
    handshakes: options.tls && new HandshakeQueue(),
    ...options,
  })
  onTestFinished(() => pool.close())
  const send = (kind, client = 'a', text = client) => {
    const user = { client, forwardedClient: client, ended() {}, drained() {} }
    const echoed = new Promise((resolve, reject) => {
      Object.assign(user, { onData: (bytes) => resolve(String(bytes)), onLost: reject })
    })
    const socket = OPENERS[kind](pool, user)
    socket.write(text)
    const request = { kind, socket, answered: Promise.resolve() }
    request.answered = echoed.then((reply) => (expect(reply).toBe(text), request))
    return request
  }
  return { pool, sockets, send }
}

const SETTINGS = fc.record({
  reuse: fc.constantFrom('all', 'idempotent', 'none'),
  connectionsMax: fc.constantFrom(undefined, undefined, 1, 2, 4),
  idleSocketsMax: fc.constantFrom(0, 1, 1_000, 1_000),
  ageMaxMs: fc.constantFrom(0, 2_000),
})
const STEPS = fc.array(
  fc.tuple(
    fc.constantFrom(...Object.keys(OPENERS), 'finish', 'finish', 'finish', 'cancel', 'pause'),
    fc.constantFrom('a', 'b'),
  ),
  { maxLength: 40, size: 'max' },
)

test.each([false, true])(
  'SocketPool: never has more connections than its limit or the peak of requests (TLS: %s)',
  { tags: 'slow' },
  async (isTls) => {
    const service = await startEcho(isTls)
    let nowMs = 0
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
    onTestFinished(() => clock.mockRestore())
    const property = fc.asyncProperty(SETTINGS, STEPS, async (settings, steps) => {
      const inFlight = []
      let [peak, excess] = [0, 0]
      const { pool, send } = createPool({ ...service, ...settings }, (openCount) => {
        excess = Math.max(excess, openCount - Math.min(peak, settings.connectionsMax ?? peak))
      })
      const finishOne = async () => {
        const request = await Promise.race(inFlight.map(async ({ answered }) => answered))
        inFlight.splice(inFlight.indexOf(request), 1)
        if (request.kind === 'upgrade') request.socket.detach().destroy()
        else pool.release(request.socket)
      }
      for (const [index, [step, client]] of steps.entries()) {
        if (step in OPENERS) {
          peak = Math.max(peak, inFlight.length + 1)
          inFlight.push(send(step, client, String(index)))
        } else if (step === 'pause')
          nowMs += await new Promise<number>((resolve) => setImmediate(resolve, 1_300))
        else if (step === 'cancel') inFlight.pop()?.socket.destroy()
        else if (inFlight.length > 0) await finishOne()
      }
      while (inFlight.length > 0) await finishOne()
      pool.close()
      expect(excess).toBe(0)
    })
    await fc.assert(property)
  },
)

test('SocketPool: at the limit, clients take turns on the released connection', async () => {
  const { pool, sockets, send } = createPool({ ...(await startEcho()), connectionsMax: 1 })
  let order = ''
  const requests = ['a', 'a', 'a', 'a', 'b', 'b'].map(async (client) => {
    pool.release((await send('GET', client).answered).socket)
    order += client
  })
  await Promise.all(requests)
  expect([order, sockets.length]).toEqual(['aababa', 1])
})

test('SocketPool: at the limit, pinned connections are closed last, and never handed over', async () => {
  const { pool, sockets, send } = createPool({ ...(await startEcho()), connectionsMax: 2 })
  const requests = [await send('GET').answered, await send('GET').answered]
  requests[0].socket.pinTo('ntlm')
  for (const { socket } of requests) pool.release(socket)
  await send('upgrade').answered
  expect(sockets.map(({ destroyed }) => destroyed)).toEqual([false, true, false])
  await send('GET').answered
  expect(sockets.map(({ destroyed }) => destroyed)).toEqual([true, true, false, false])
  for (const socket of sockets) socket.destroy()
})
