import { once } from 'node:events'
import { Agent, createServer, get } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { AllocationMeter } from '../../benchmarks/allocation-meter.ts'
import { bindFlags } from '../../benchmarks/piko-pair.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/**
 * The JavaScript heap bytes that one small request may allocate, with logs and metrics on. Each
 * budget is at most 8 % above the figure measured on Node 20 or Node 26. That margin covers
 * responses that take over 5 ms, whose ACK then needs a write of its own.
 */
const BUDGET_BYTES = process.version.startsWith('v20.')
  ? { node: 14_200, agent: 10_850 }
  : { node: 17_400, agent: 12_100 }

/** A request whose objects survive minor GCs leaves about 5,000 bytes in the old generation. */
const OLD_GENERATION_BUDGET_BYTES = 1_000

const WARM_UP_REQUESTS = 4_000
const SAMPLE_REQUESTS = 500
const SAMPLES_MAX = 24

/** Optimized code allocates less. Compiling on the main thread keeps load from delaying it. */
const V8_FLAGS = ['--no-concurrent-recompilation']

async function startService() {
  const service = createServer((_, response) => response.end('x'.repeat(100)))
  await once(service.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => service.close().closeAllConnections())
  return `127.0.0.1:${service.address().port}`
}

async function startPair(meter, v8Flags = V8_FLAGS) {
  const start = (...args) =>
    new RunningProgram([...v8Flags, ...meter.nodeFlags, BUNDLE, ...args], meter.env)
  const node = start('server', ...bindFlags({ proxy: 0, upstream: 0, admin: 0, gossip: 0 }))
  const started = JSON.parse((await node.line(/node started/)).input)
  const url = `http://127.0.0.1:${started['upstream-port']}`
  const agent = start('agent', 'http', 'e', await startService(), '--connect.url', url)
  return { port: started['proxy-port'], pids: [node.child.pid, agent.child.pid] }
}

/** Returns a function that sends requests one at a time, since batching would depend on timing. */
function createClient(port) {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  onTestFinished(() => agent.destroy())
  const options = { host: '127.0.0.1', port, agent, headers: { 'x-piko-endpoint': 'e' } }
  return async (requests) => {
    for (let sent = 0; sent < requests; sent += 1) {
      const [response] = await once(get(options), 'response')
      await once(response.resume(), 'end')
      if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`)
    }
    return { requests }
  }
}

test('a warm node and agent stay within their allocation budgets', async ({ annotate }) => {
  const meter = new AllocationMeter(makeStateDir())
  const { port, pids } = await startPair(meter)
  const send = createClient(port)
  await expect.poll(async () => send(1)).toBeDefined()
  await send(WARM_UP_REQUESTS)
  // Timers, compilation and a busy machine only add bytes, so the lowest sample is the most exact.
  let [node, agent] = [Infinity, Infinity]
  for (let count = 0; count < SAMPLES_MAX; count += 1) {
    const bytes = await meter.bytesPerRequest(pids, async () => send(SAMPLE_REQUESTS))
    node = Math.min(node, bytes[0])
    agent = Math.min(agent, bytes[1])
    if (node <= BUDGET_BYTES.node && agent <= BUDGET_BYTES.agent) break
  }
  await annotate(`bytes per request: node ${node.toFixed(0)}, agent ${agent.toFixed(0)}`)
  expect.soft(node, 'node').toBeLessThanOrEqual(BUDGET_BYTES.node)
  expect.soft(agent, 'agent').toBeLessThanOrEqual(BUDGET_BYTES.agent)
})

// If they did, V8 could decide to allocate them in the old generation for the life of the process.
test('finished requests do not survive minor GCs in unoptimized code', async ({ annotate }) => {
  const meter = new AllocationMeter(makeStateDir())
  const { port, pids } = await startPair(meter, ['--no-opt', '--max-semi-space-size=1'])
  const send = createClient(port)
  await expect.poll(async () => send(1)).toBeDefined()
  await send(SAMPLE_REQUESTS)
  const bytes = await meter.bytesPerRequest(pids, async () => send(2_000), 'oldBytes')
  await annotate(`old generation bytes per request: ${bytes.map(Math.round).join(', ')}`)
  expect(Math.max(...bytes)).toBeLessThan(OLD_GENERATION_BUDGET_BYTES)
})

test('AllocationMeter: counts bytes that have already been garbage collected', async () => {
  const meter = new AllocationMeter(makeStateDir())
  const script = `
    process.on('SIGHUP', () => {
      for (let i = 0; i < 10000; i++) globalThis.last = new Array(1000)
      console.log('allocated')
    })
    setInterval(() => {}, 1e6)
    console.log('ready')`
  const program = new RunningProgram([...meter.nodeFlags, '-e', script], meter.env)
  await program.line(/ready/)
  const [bytes] = await meter.bytesPerRequest([program.child.pid], async () => {
    program.child.kill('SIGHUP')
    await program.line(/allocated/)
    return { requests: 10_000 }
  })
  // Each array has 1,000 slots of 8 bytes.
  expect(bytes / 8_000).toBeCloseTo(1, 1)
})
