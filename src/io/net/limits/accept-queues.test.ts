import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { BACKLOG } from '../socket/listen.ts'
import { AcceptQueues, HANDSHAKE_QUEUE_TIMEOUT_MS } from './accept-queues.ts'
import { ListenBacklog, SHORT_BACKLOG } from './listen-backlog.ts'

async function setUp({ agents, isSheddingEnabled = true } = {}) {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const [dispatched, batches, onOverload] = [[], [], vi.fn()]
  const scheduler = { schedule: (runBatch) => batches.push(runBatch) }
  const overload = { ...scheduler, agentWork: scheduler, isSheddingEnabled, onOverload }
  const server = createServer().listen(0, '127.0.0.1')
  const dispatch = (socket) => dispatched.push(String(socket.read()))
  const queues = new AcceptQueues(dispatch, overload, new ListenBacklog(server))
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const dial = async (hello, address = '192.0.2.1') => {
    const client = connect(server.address().port, '127.0.0.1')
    onTestFinished(() => void client.destroy())
    client.write(hello)
    const [socket] = await once(server, 'connection')
    await once(socket, 'readable')
    queues.add(Object.defineProperty(socket, 'remoteAddress', { value: address }), agents)
    return { client, socket }
  }
  const serve = () => {
    while (batches.length > 0) batches.shift()()
    return dispatched
  }
  return { dial, serve, onOverload, overload, server }
}

test.each([
  ['agents', 'all'],
  ['clients', undefined],
])('AcceptQueues: skips %s that gave up, and then serves the newest first', async (_, agents) => {
  const { dial, serve, onOverload } = await setUp({ agents })
  const impatient = await dial('impatient')
  for (const hello of ['old', 'new']) await dial(hello)
  vi.advanceTimersByTime(2_000)
  impatient.client.end('the second packet of its ClientHello')
  await once(impatient.socket, 'close')
  expect(serve()).toEqual(['new', 'old'])
  expect(onOverload.mock.calls).toEqual([['192.0.2.1']])
})

test('AcceptQueues: addresses take turns, and an IPv6 /64 counts as one', async () => {
  const { dial, serve } = await setUp()
  for (const host of ['1', '2', '3']) await dial(host, `2001:db8::${host}`)
  await dial('quiet')
  expect(serve()).toEqual(['1', 'quiet', '2', '3'])
})

test.each([
  [true, ['a', 'c']],
  [false, ['a', 'c', 'b']],
])('AcceptQueues: the timeout, with load shedding %s', async (isSheddingEnabled, expected) => {
  const { dial, serve } = await setUp({ isSheddingEnabled })
  for (const hello of ['a', 'b']) await dial(hello)
  vi.advanceTimersByTime(HANDSHAKE_QUEUE_TIMEOUT_MS)
  await dial('c')
  expect(serve()).toEqual(expected)
})

test.runIf(process.platform === 'linux').each([
  ['clients', {}, [SHORT_BACKLOG, BACKLOG]],
  ['agents', { agents: 'all' }, []],
  ['clients, without load shedding,', { isSheddingEnabled: false }, []],
])('AcceptQueues: the listen backlog when %s give up in a flood', async (_, options, lengths) => {
  const { dial, overload, server } = await setUp(options)
  const listen = vi.spyOn(server._handle, 'listen')
  overload.isFlooded = true
  const { client, socket } = await dial('impatient')
  expect(listen).not.toHaveBeenCalled()
  client.end()
  await once(socket, 'close')
  overload.isFlooded = false
  vi.advanceTimersByTime(60_000)
  await dial('later')
  expect(listen.mock.calls.flat()).toEqual(lengths)
  expect(listen.mock.results.map(({ value }) => value)).toEqual(lengths.map(() => 0))
})
