import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo, Server, Socket } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { ProcessMemory } from '../../memory/process-memory.ts'
import { ResponseMemory } from '../../memory/response-memory.ts'
import { SocketPool } from './socket-pool.ts'
import type { PooledSocket, PooledSocketHandler } from './pooled-socket.ts'
import type { SocketPoolOptions } from './socket-pool.ts'
import { BatchFlusher } from '../loop/batch-flusher.ts'

/** A user that records its events. */
class Noting implements PooledSocketHandler {
  text = ''
  readonly events: string[] = []
  wake: () => void = () => {}

  onData(chunk: Buffer): void {
    this.text += chunk.toString()
    this.wake()
  }

  ended(): void {
    this.note('ended')
  }

  drained(): void {
    this.note('drained')
  }

  onLost(error: Error | undefined): void {
    this.note(error === undefined ? 'lost' : 'broken')
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      await new Promise<void>((resolve) => {
        this.wake = resolve
      })
    }
  }

  private note(event: string): void {
    this.events.push(event)
    this.wake()
  }
}

function socketOf({ socket }: PooledSocket): Socket {
  return socket as Socket
}

let server: Server
const peers: Socket[] = []
const pools: SocketPool[] = []

beforeEach(async () => {
  server = createServer((socket) => {
    socket.on('error', () => {})
    peers.push(socket)
    socket.write('hi')
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
})

afterEach(() => {
  vi.restoreAllMocks()
  for (const made of pools.splice(0)) made.close()
  for (const peer of peers.splice(0)) peer.destroy()
  server.close()
})

function pool(options: Partial<SocketPoolOptions> = {}): SocketPool {
  const { port } = server.address() as AddressInfo
  const address = { host: '127.0.0.1', port }
  const made = new SocketPool({
    address,
    tls: undefined,
    idleSocketsMax: 2,
    idleTimeoutMs: 60_000,
    keepAliveMs: 0,
    ageMaxMs: 0,
    reuse: 'all',
    flusher: new BatchFlusher(),
    ...options,
  })
  pools.push(made)
  return made
}

/** Dials, and waits for the first bytes. */
async function dialled(from: SocketPool): Promise<PooledSocket> {
  const user = new Noting()
  const pooled = from.dial(user)
  await user.until(() => user.text === 'hi')
  return pooled
}

test('SocketPool: reuses the most recently used socket first', async () => {
  const from = pool()
  const [first, second] = [await dialled(from), await dialled(from)]
  from.release(first)
  from.release(second)
  expect(from.take(new Noting(), Infinity)).toBe(second)
  expect(from.take(new Noting(), Infinity)).toBe(first)
  expect(from.take(new Noting(), Infinity)).toBeUndefined()
  expect([first.isReused, first.receivedBytes]).toEqual([true, 0])
})

test('SocketPool: slow requests leave the ordinary buffers to quick ones', async () => {
  const from = pool()
  const [ordinary, small] = [await dialled(from), await dialled(from)]
  small.link.hasSmallBuffer = true
  const acquire = (size) => from.acquire(new Noting(), true, size)
  from.release(ordinary)
  from.release(small)
  expect(acquire('ordinary')).toBe(ordinary)
  from.release(ordinary)
  expect(acquire('small')).toBe(small)
  from.release(small)
  expect(acquire('ordinary')).toBe(ordinary)
  expect(acquire('ordinary')).toBe(small)
  from.release(ordinary)
  const dialling = acquire('small')
  expect(dialling.isReused).toBe(false)
  dialling.destroy()
})

test('PooledSocket: batches all writes of an event-loop iteration', async () => {
  const pooled = await dialled(pool())
  const socket = socketOf(pooled)
  pooled.write('a head and ')
  pooled.write(Buffer.from('a body'))
  expect([socket.writableLength, socket.bytesWritten]).toEqual([17, 17])
  const [heard] = (await once(peers[0] as Socket, 'data')) as [Buffer]
  expect(heard.toString()).toBe('a head and a body')
  expect(socket.writableLength).toBe(0)
})

test('SocketPool: a socket that exceeds the idle time limit of one request is skipped but stays in the pool', async () => {
  const from = pool()
  const pooled = await dialled(from)
  from.release(pooled)
  expect(from.take(new Noting(), -1)).toBeUndefined()
  expect(from.take(new Noting(), Infinity)).toBe(pooled)
})

test('SocketPool: closes idle sockets above the limit', async () => {
  const from = pool({ idleSocketsMax: 1 })
  const [first, second] = [await dialled(from), await dialled(from)]
  from.release(first)
  from.release(second)
  expect([socketOf(first).destroyed, socketOf(second).destroyed]).toEqual([false, true])
})

test('SocketPool: does not keep a socket with a surplus receive buffer for the next long poll', async () => {
  const memory = new ProcessMemory(2 * 1024 * 1024)
  memory.sockets = { limitBoth() {}, openWithSmallBuffer() {}, enlarge() {} }
  const responses = new ResponseMemory(memory)
  const from = pool({ budget: { memory, responses }, idleSocketsMax: 9 })
  const [quick, slow, small] = [await dialled(from), await dialled(from), await dialled(from)]
  responses.prepareSocket(socketOf(slow), 4, false)
  small.link.hasSmallBuffer = true
  const nowMs = vi.spyOn(performance, 'now').mockReturnValue(quick.idleSinceMs + 10)
  from.release(quick)
  nowMs.mockReturnValue(small.idleSinceMs + 30_000)
  for (const pooled of [slow, small]) from.release(pooled)
  expect([quick, slow, small].map(({ isUsable }) => isUsable)).toEqual([true, false, true])
})

test('SocketPool: a socket pinned to a client connection serves no other client', async () => {
  const from = pool({ idleSocketsMax: 1 })
  const [bound, plain] = [await dialled(from), await dialled(from)]
  bound.pinnedConnectionId = 'a'
  from.release(bound)
  expect(from.take(new Noting(), Infinity)).toBeUndefined()
  expect(from.takePinned(new Noting(), 'b')).toBeUndefined()
  // A pinned socket does not count towards the limit for shared sockets.
  from.release(plain)
  expect(from.take(new Noting(), Infinity)).toBe(plain)
  expect(from.takePinned(new Noting(), 'a')).toBe(bound)
  expect(from.takePinned(new Noting(), 'a')).toBeUndefined()
})

test('SocketPool: closes the oldest pinned socket when there are too many', async () => {
  const from = pool({ idleSocketsMax: 1 })
  const sockets = [await dialled(from), await dialled(from), await dialled(from)] as const
  for (const [i, id] of ['a', 'b', 'b'].entries()) {
    ;(sockets[i] as PooledSocket).pinnedConnectionId = id
    from.release(sockets[i] as PooledSocket)
  }
  expect(sockets.map((pooled) => socketOf(pooled).destroyed)).toEqual([true, true, false])
  from.unpin('b')
  expect(socketOf(sockets[2]).destroyed).toBe(true)
})

test('SocketPool: destroys a released socket that is marked as not reusable', async () => {
  const from = pool()
  const spent = await dialled(from)
  spent.isUnreusable = true
  from.release(spent)
  expect(socketOf(spent).destroyed).toBe(true)
})

test('SocketPool: closes an idle socket that receives data or a FIN', async () => {
  const from = pool()
  const [first, second] = [await dialled(from), await dialled(from)]
  from.release(first)
  from.release(second)
  const closed = [once(socketOf(first), 'close'), once(socketOf(second), 'close')]
  peers[0]?.write('out of turn')
  peers[1]?.end()
  await Promise.all(closed)
  expect(from.take(new Noting(), Infinity)).toBeUndefined()
})

test('PooledSocket: reports FIN and close once each', async () => {
  const user = new Noting()
  const pooled = pool().dial(user)
  await user.until(() => user.text === 'hi')
  peers[0]?.end()
  await user.until(() => user.events.length === 1)
  socketOf(pooled).end()
  await user.until(() => user.events.length === 2)
  expect(user.events).toEqual(['ended', 'lost'])
})

test('PooledSocket: queues writes while dialling, and signals backpressure above the limit', async () => {
  const user = new Noting()
  const pooled = pool().dial(user)
  pooled.write('a head')
  expect(pooled.needsDrain).toBe(false)
  pooled.write(Buffer.alloc(64 * 1024))
  expect(pooled.needsDrain).toBe(true)
  await user.until(() => user.events.includes('drained'))
  expect(pooled.needsDrain).toBe(false)
  const [heard] = (await once(peers[0] as Socket, 'data')) as [Buffer]
  expect(heard.subarray(0, 6).toString()).toBe('a head')
})

test('PooledSocket: a refused connection is reported with an error', async () => {
  const user = new Noting()
  const from = pool()
  server.close()
  from.dial(user)
  await user.until(() => user.events.length > 0)
  expect(user.events).toEqual(['broken'])
})

test.each([
  ['a reset', 'resetAndDestroy', 'broken'],
  ['a FIN', 'destroy', process.platform === 'linux' ? 'ended' : 'broken'],
])('PooledSocket: a failed write changes neither the data nor %s', async (_, close, event) => {
  const user = new Noting()
  const pooled = pool().dial(user)
  await user.until(() => user.text === 'hi')
  socketOf(pooled).pause()
  peers[0].write('last words')
  await new Promise((resolve) => peers[0][close]().once('close', resolve))
  for (let i = 0; i < 3; i++) {
    await new Promise((resolve) => socketOf(pooled).write('into nothing', resolve))
  }
  socketOf(pooled).resume()
  await user.until(() => user.events.length > 0)
  expect([user.text, user.events[0]]).toEqual(['hilast words', event])
})

test('PooledSocket: emits no events after destroy() or detach()', async () => {
  const from = pool()
  const user = new Noting()
  const pooled = from.dial(user)
  await user.until(() => user.text === 'hi')
  const closed = once(socketOf(pooled), 'close')
  pooled.destroy()
  await closed
  const other = new Noting()
  const handed = from.dialDetachable(other)
  await other.until(() => other.text === 'hi')
  const socket = handed.detach()
  const heard = once(socket, 'data')
  peers.at(-1)?.write('for the new owner')
  await heard
  socket.destroy()
  expect([user.events, other.events, other.text]).toEqual([[], [], 'hi'])
})

test('SocketPool: a closed pool keeps no sockets', async () => {
  const from = pool()
  const [idle, used] = [await dialled(from), await dialled(from)]
  from.release(idle)
  from.close()
  from.release(used)
  expect([socketOf(idle).destroyed, socketOf(used).destroyed]).toEqual([true, true])
})

test('SocketPool: closes sockets above their maximum age', async () => {
  const from = pool({ ageMaxMs: 1_000 })
  const [idle, used] = [await dialled(from), await dialled(from)]
  from.release(idle)
  const late = performance.now() + 1_001
  vi.spyOn(performance, 'now').mockReturnValue(late)
  expect(from.take(new Noting(), Infinity)).toBeUndefined()
  from.release(used)
  expect([socketOf(idle).destroyed, socketOf(used).destroyed]).toEqual([true, true])
})

test("SocketPool: each socket's maximum age is jittered, up to the configured value", async () => {
  vi.spyOn(performance, 'now').mockReturnValue(0)
  const from = pool({ ageMaxMs: 1_000 })
  const sockets = [await dialled(from), await dialled(from), await dialled(from)]
  const ages = sockets.map(({ retireAtMs }) => retireAtMs)
  expect(new Set(ages).size).toBeGreaterThan(1)
  for (const age of ages) {
    expect(age).toBeGreaterThan(800)
    expect(age).toBeLessThanOrEqual(1_000)
  }
})

test.each([
  ['all', true, true],
  ['all', false, true],
  ['idempotent', true, true],
  ['idempotent', false, false],
  ['none', true, false],
  ['none', false, false],
] as const)(
  'SocketPool: the reuse policy decides whether a request gets an idle socket (policy: ' +
    '%s, replayable: %s, reused: %s)',
  async (reuse, safe, used) => {
    const from = pool({ reuse })
    const idle = await dialled(from)
    from.release(idle)
    expect(from.acquire(new Noting(), safe) === idle).toBe(used)
  },
)

test('SocketPool: a non-idempotent request is given a different socket if the pooled socket has received a FIN', async () => {
  const from = pool()
  const idle = await dialled(from)
  from.release(idle)
  // The FIN has arrived, but the event loop has not reported it yet.
  await new Promise<void>((resolve) => peers[0]?.end(resolve))
  const user = new Noting()
  const pooled = from.acquire(user, false)
  pooled.write('a head')
  await user.until(() => user.text === 'hi')
  expect(peers).toHaveLength(2)
  expect(pooled.isReused).toBe(false)
  const [heard] = (await once(peers[1] as Socket, 'data')) as [Buffer]
  expect([heard.toString(), user.events]).toEqual(['a head', []])
})

test('SocketPool: after the service closes an idle socket early, only non-idempotent requests open a new connection', async () => {
  const from = pool()
  const [early, idle] = [await dialled(from), await dialled(from)]
  from.release(early)
  from.release(idle)
  const closed = once(socketOf(early), 'close')
  peers[0]?.end()
  await closed
  expect(from.acquire(new Noting(), true)).toBe(idle)
  from.release(idle)
  vi.spyOn(performance, 'now').mockReturnValue(2 * performance.now() - early.idleSinceMs)
  expect(from.acquire(new Noting(), false)).not.toBe(idle)
  expect(idle.isUsable).toBe(false)
})
