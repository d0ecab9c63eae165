import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:http2'
import { expect, onTestFinished, test } from 'vitest'
import { OVERLOAD_WAIT_MS } from '#std/overload-queue.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { send } from '../../support/http/http-client.ts'
import { metricOf } from '../../support/piko/cluster.ts'
import { ENDPOINT, startAgent, startServer } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

test.each([
  ['node', [], 16],
  ['agent', ['--limits.load-shedding=false', '--upstream.limits.max-unacked-streams=1'], 1],
])(
  'clients that give up waiting for the %s degrade their endpoint',
  async (culprit, flags, length) => {
    const service = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
    onTestFinished(() => void service.close())
    await once(service, 'listening')
    const node = await startServer(flags)
    const { upstream, proxy } = node.addresses
    await startAgent(upstream, service.address())
    await node.log.logged('upstream connected')
    const sessions = Array.from({ length }, () => connect(`http://127.0.0.1:${proxy.port}`))
    await Promise.all(sessions.map(async (session) => once(session, 'remoteSettings')))
    for (const session of sessions)
      for (let i = 0; i < 250; i++)
        session.request({ 'x-piko-endpoint': ENDPOINT }).on('error', () => {})
    await once(service, 'request')
    // The node runs in this thread, so its queues stand still too.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4 * OVERLOAD_WAIT_MS)
    await once(service, 'request')
    for (const session of sessions) session.destroy()

    const read = async () =>
      new ApiClient(node).get('getTraffic', { query: { endpoint: ENDPOINT } })
    const reason = { outcome: 'overloaded', reason: `the ${culprit} is overloaded` }
    await expect
      .poll(async () => (await read()).reasons)
      .toContainEqual(expect.objectContaining(reason))
    for (const queue of ['request', 'agent'])
      await expect.poll(async () => metricOf(node, `piko_queue_length{queue="${queue}"}`)).toBe(0)
    expect((await send(proxy)).status).toBe(200)
    expect((await runPiko(`endpoint list -o table ${atNode(node)}`)).stdout).toContain('degraded')
  },
)
