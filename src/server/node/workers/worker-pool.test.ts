import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { EventBus } from '../../base/events/event-bus.ts'
import { WorkerPool, type WorkerPoolDeps } from './worker-pool.ts'
import { eventually } from '#test/support/runner/eventually.ts'

/** The pool with real processes, which run a few lines in place of a worker. */

const NODE: WorkerPoolDeps = {
  nodeId: 'n1',
  announcer: { advertise() {}, withdraw() {}, advertiseEndpoint() {}, advertiseHost() {} },
  events: new EventBus('n1'),
  limits: { ban() {} },
  calls: { respond: async () => ({ result: null }) },
  settings: () => ({}),
  records: () => [],
  hourEndCallback() {},
  onSyncStream: (socket) => socket.destroy(),
  isDraining: () => false,
  graceMs: () => 1_000,
}

function poolOf(script: string): { pool: WorkerPool; logger: RecordingLogger } {
  const logger = new RecordingLogger()
  const program = { file: process.execPath, args: ['-e', script], env: process.env }
  const pool = new WorkerPool({ count: 2, program, logger })
  onTestFinished(async () => pool.end())
  return { pool, logger }
}

/** Responds to `begin`, and then does what `then` says. */
const beginning = (then: string): string =>
  `process.on('message', ({ call, id }) => {
    if (call === 'begin') { process.send({ id }, () => { ${then} }) }
    if (call === 'end') process.exit(0)
  })`

test('WorkerPool: restarts a crashed worker, and gives up after five crashes', async () => {
  const { pool, logger } = poolOf(beginning('process.exit(3)'))
  await pool.start(NODE)
  expect((await pool.failed).message).toBe('five workers died within a minute')
  const deaths = logger.entries.filter(({ message }) => message === 'worker died')
  expect(deaths.length).toBeGreaterThanOrEqual(5)
  expect(deaths[0]?.fields).toMatchObject({ 'exit-code': 3 })
})

test('WorkerPool: fails to start, without retrying, if a worker cannot initialize', async () => {
  const { pool, logger } = poolOf('process.exit(4)')
  await expect(pool.start(NODE)).rejects.toThrow('the process ended before it responded')
  await eventually(() => expect(logger.messages).toEqual([]))
})

test('WorkerPool: logs the output of a worker that crashes', async () => {
  const { pool, logger } = poolOf(beginning("throw new Error('out of order')"))
  await pool.start(NODE)
  await eventually(() => expect(logger.messages).toContain('Error: out of order'))
})

test('WorkerPool: keeps the existing workers if a worker cannot start with new settings', async () => {
  const { pool, logger } = poolOf(`process.on('message', ({ call, id, body }) => {
    if (call === 'begin' && body.settings.isBad) process.exit(5)
    if (call === 'begin') process.send({ id })
    if (call === 'end') process.exit(0)
  })`)
  await pool.start(NODE)
  await expect(pool.startCanary({ isBad: true })).rejects.toThrow('the process ended before')
  await pool.replaceOutdatedWorkers()
  expect(Array.from(pool.workers.all(), ({ version }) => version)).toEqual([0, 0])
  expect(logger.messages).toEqual(['worker started', 'worker started'])
})

test('WorkerPool: a call to an unresponsive worker times out', async () => {
  const { pool } = poolOf(beginning(''))
  await pool.start(NODE)
  await expect(pool.workers.request('metrics', null, 1)).rejects.toMatchObject({ code: 'timeout' })
})

test(
  'WorkerPool: kills an unresponsive worker when the grace period expires',
  { tags: 'slow' },
  async () => {
    // It sends all the time, so it is not frozen.
    const { pool } = poolOf(beginning('setInterval(() => process.send({ id: 0 }), 100)'))
    await pool.start(NODE)
    pool.beginShutdown()
    const closed = pool.workers.request('close', undefined)
    pool.abort()
    expect(await closed).toEqual([])
  },
)

test('WorkerPool: redispatches a connection that did not reach its worker', async () => {
  const { pool } = poolOf(`let hasLostOne = false
  process.on('message', ({ call, id, body }, socket) => {
    if (call === 'end') process.exit(0)
    if (id !== undefined) process.send({ id })
    if (call !== 'take') return
    const serve = () => socket.end('served')
    if (hasLostOne) return process.send({ call: 'taken', body: body.id }, serve)
    hasLostOne = true
    socket.destroy()
    process.send({ call: 'loaded', body: {} })
  })`)
  await pool.start(NODE)
  const port = createServer({ pauseOnConnect: true }, (socket) =>
    pool.take('proxy', socket, () => {}),
  )
  onTestFinished(() => void port.close())
  await once(port.listen(0, '127.0.0.1'), 'listening')
  let heard = ''
  connect(port.address().port, '127.0.0.1').on('data', (chunk) => (heard += chunk))
  await expect.poll(() => heard).toBe('served')
})
