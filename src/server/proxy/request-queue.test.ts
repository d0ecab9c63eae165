import { EventEmitter, once } from 'node:events'
import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Metrics } from '#io/metrics/metrics.ts'
import { Http1Connection } from '#io/net/edge/http1-connection.ts'
import { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import { LoopQuota } from '#io/net/loop/loop-quota.ts'
import {
  QUEUE_TIMEOUT_MS,
  RequestQueue,
  REQUESTS_PER_ITERATION,
  SHEDDING,
  START_MS_PER_ITERATION,
} from './request-queue.ts'

const CLIENT = { clientIp: '192.0.2.1' }
const REFUSAL = /^HTTP\/1\.1 503 .*Retry-After: 5\r\n.*the node is overloaded/s

/** An HTTP/1.1 server that queues every request until `serve` is called. */
async function setUp(limitBytes = 2 ** 30) {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const [started, batches, events] = [[], [], new EventEmitter()]
  const overload = { schedule: (runBatch) => batches.push(runBatch), isSheddingEnabled: true }
  const [metrics, recordOverload] = [new Metrics(), vi.fn()]
  const memory = { limitBytes, bytes: 0, adjustBytes: (count) => (memory.bytes += count) }
  const queue = new RequestQueue({
    overload,
    memory,
    connectionMemory: { getUse: () => undefined },
    refusedRequests: { recordOverload },
    metrics,
    accessControl: { reject: (request) => ({ request }) },
  })
  const add = (request) => {
    const { head, response } = request
    queue.add(request, { ...head, body: 'none', endpointId: head.target[1] }, CLIENT, () => {
      started.push(head.target)
      response.sendReply({ status: 200, error: '', kind: 'empty' })
    })
    events.emit('queued', request.socket)
  }
  const port = {
    headBytesMax: 1_024,
    headTimeoutMs: () => 0,
    idleTimeoutMs: () => 0,
    isDraining: () => false,
    flusher: new BatchFlusher(),
    getQuota: () => new LoopQuota(),
    handler: { request: add, upgrade: add },
  }
  const server = createServer(
    { allowHalfOpen: true },
    (socket) => new Http1Connection(socket, port),
  )
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const send = async (path, headers = '', client = connect(server.address().port, '127.0.0.1')) => {
    onTestFinished(() => void client.destroy())
    client.write(`GET ${path} HTTP/1.1\r\nHost: h\r\n${headers}\r\n`)
    const [socket] = await once(events, 'queued')
    return { client, socket }
  }
  const serve = () => {
    while (batches.length > 0) batches.shift()()
    expect(memory.bytes).toBe(0)
    return started
  }
  return { queue, overload, send, serve, batches, metrics, recordOverload }
}

test('RequestQueue: admits one batch per iteration, or everything without load shedding', async () => {
  const { queue, overload } = await setUp()
  const countAdmitted = () => Array.from({ length: 500 }).filter(() => queue.tryAdmit()).length
  expect(countAdmitted()).toBe(REQUESTS_PER_ITERATION)
  overload.isSheddingEnabled = false
  expect(countAdmitted()).toBe(500)
})

test('RequestQueue: a quiet endpoint does not wait for a busy one', async () => {
  const { send, serve } = await setUp()
  for (const path of ['/a1', '/a2', '/a3', '/a4', '/b1']) await send(path)
  expect(serve()).toEqual(['/a1', '/a2', '/b1', '/a3', '/a4'])
})

test('RequestQueue: skips a client that left, but answers one that only half-closed', async () => {
  const { send, serve, recordOverload, metrics } = await setUp()
  const [halfClosed, gone] = [await send('/half-closed'), await send('/gone')]
  vi.advanceTimersByTime(2_000)
  expect(await metrics.text()).toContain('piko_queue_length{queue="request"} 2')
  halfClosed.client.end()
  gone.client.destroy()
  await new Promise((resolve) => gone.socket.once('close', resolve))
  expect(serve()).toEqual(['/half-closed'])
  expect(await text(halfClosed.client)).toMatch(/^HTTP\/1\.1 200 /)
  expect(recordOverload).toHaveBeenCalledOnce()
})

test.each([
  ['an upgrade', 'Connection: Upgrade\r\nUpgrade: websocket\r\n'],
  ['an upload', 'Content-Length: 5\r\n'],
])('RequestQueue: refuses %s at the timeout, and closes its connection', async (_, headers) => {
  const { send, serve } = await setUp()
  const { client } = await send('/old', headers)
  vi.advanceTimersByTime(QUEUE_TIMEOUT_MS)
  await send('/new')
  expect(serve()).toEqual(['/new'])
  expect(await text(client)).toMatch(REFUSAL)
})

test('RequestQueue: refuses the oldest request at the limit, and keeps its connection', async () => {
  const { send, serve } = await setUp(8 * 6_000)
  const { client } = await send('/old')
  await send('/new')
  expect(String(await once(client, 'data'))).toMatch(REFUSAL)
  serve()
  await send('/retry', '', client)
  expect(serve()).toEqual(['/new', '/retry'])
})

const BUSY = { host: 'acme.example.com', endpointId: 'busy', headers: [] }

/** Queues HTTP/2 requests, whose connection plays no part in the queue. */
function addStreams(queue, length, destination = {}, start = () => {}) {
  const request = { protocol: 'HTTP/2.0', method: 'GET', target: '/', ...BUSY, ...destination }
  return Array.from({ length }, () => {
    const stream = {
      body: { isComplete: true },
      response: { attach: () => {}, sendReply: () => (stream.isRefused = true) },
      begin: (handler) => (stream.giveUp = handler.onClientDone),
    }
    if (queue.isShedding && queue.shedStream(request, CLIENT.clientIp)) stream.isRefused = true
    else queue.add(stream, request, CLIENT, start)
    return stream
  })
}

test.each([
  ['a few clients gave up', REQUESTS_PER_ITERATION - 1, 0, 0],
  ['many clients gave up', REQUESTS_PER_ITERATION, 0, 500 - SHEDDING.size],
  ['the overload has ended', REQUESTS_PER_ITERATION, SHEDDING.idleMs, 0],
])('RequestQueue: the limit for HTTP/2 after %s', async (_, count, laterMs, refusedCount) => {
  const { queue } = await setUp()
  const impatient = addStreams(queue, count)
  vi.advanceTimersByTime(2_000)
  for (const { giveUp } of impatient) giveUp()
  vi.advanceTimersByTime(laterMs)
  expect(addStreams(queue, 500).filter(({ isRefused }) => isRefused)).toHaveLength(refusedCount)
  expect(queue.isShedding).toBe(refusedCount > 0)
  expect(queue.shedStream(BUSY, '192.0.2.2')).toBeUndefined()
  for (const quiet of [
    { endpointId: 'quiet' },
    { host: 'globex.example.com' },
    { headers: ['X-Piko-Tenant-Id', 'globex'] },
  ])
    expect(addStreams(queue, 20, quiet).filter(({ isRefused }) => isRefused)).toEqual([])
})

function startShedding(queue) {
  const impatient = addStreams(queue, REQUESTS_PER_ITERATION)
  vi.advanceTimersByTime(2_000)
  for (const { giveUp } of impatient) giveUp()
}

test('RequestQueue: beside an older HTTP/1.1 request and 500 endpoints, each keeps one place', async () => {
  const { queue, send } = await setUp()
  await send('/old')
  startShedding(queue)
  for (let i = 0; i < 500; i++) addStreams(queue, 1, { endpointId: String(i) })
  expect(addStreams(queue, 2).map(({ isRefused }) => isRefused)).toEqual([undefined, true])
})

test('RequestQueue: clients that retry at once cannot prolong the refusals', async () => {
  const { queue } = await setUp()
  startShedding(queue)
  addStreams(queue, SHEDDING.size)
  const sinceMs = performance.now()
  for (let i = 0; i < 200 && addStreams(queue, 1)[0].isRefused; i++) vi.advanceTimersByTime(500)
  expect(performance.now() - sinceMs).toBe(SHEDDING.durationMsMax)
})

test('RequestQueue: starts fewer requests per iteration if they are slow to start', async () => {
  const { queue, batches, serve } = await setUp()
  const start = vi.fn(() => vi.advanceTimersByTime(START_MS_PER_ITERATION / 3))
  while (queue.tryAdmit()) {
    const sinceMs = performance.now()
    start()
    queue.charge(sinceMs)
  }
  expect(start).toHaveBeenCalledTimes(3)
  addStreams(queue, 20, {}, start)
  batches.shift()()
  expect(start).toHaveBeenCalledTimes(6)
  serve()
  expect(start).toHaveBeenCalledTimes(23)
  expect(queue.tryAdmit()).toBe(true)
})
