import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:http2'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Tunnel } from '#server/tunnels/tunnel.ts'
import { OVERLOAD_WAIT_MS } from '#std/overload-queue.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { send } from '../../support/http/http-client.ts'
import { metricOf, startCluster, waitForEndpoint } from '../../support/piko/cluster.ts'
import { ENDPOINT, startAgent, startServer } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

async function startService() {
  const service = createServer(({ url }, response) =>
    url === '/unanswered' ? service.emit('unanswered') : response.end(),
  ).listen(0, '127.0.0.1')
  onTestFinished(() => void service.close())
  await once(service, 'listening')
  return service
}

/** The nodes run in this thread, so their queues stand still too. */
async function pauseOnceQueued(node, queue) {
  while ((await metricOf(node, `piko_queue_length{queue="${queue}"}`)) < 500);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4 * OVERLOAD_WAIT_MS)
}

async function listOverloadReasons(node) {
  const { reasons } = await new ApiClient(node).get('getTraffic', { query: { endpoint: ENDPOINT } })
  return reasons.filter(({ outcome }) => outcome === 'overloaded').map(({ reason }) => reason)
}

test.each([
  ['node', 'request', []],
  ['agent', 'agent', ['--limits.load-shedding=false', '--upstream.limits.max-unacked-streams=1']],
])(
  'clients that give up waiting for the %s degrade their endpoint',
  async (culprit, queueName, flags) => {
    const service = await startService()
    const node = await startServer(flags)
    const { upstream, proxy } = node.addresses
    await startAgent(upstream, service.address())
    await node.log.logged('upstream connected')
    const sessions = Array.from({ length: 16 }, () => connect(`http://127.0.0.1:${proxy.port}`))
    await Promise.all(sessions.map(async (session) => once(session, 'remoteSettings')))
    for (const session of sessions)
      for (let i = 0; i < 250; i++)
        session.request({ 'x-piko-endpoint': ENDPOINT }).on('error', () => {})
    await pauseOnceQueued(node, queueName)
    await once(service, 'request')
    for (const session of sessions) session.destroy()

    await expect
      .poll(async () => listOverloadReasons(node))
      .toContain(`the ${culprit} is overloaded`)
    for (const queue of ['request', 'agent'])
      await expect.poll(async () => metricOf(node, `piko_queue_length{queue="${queue}"}`)).toBe(0)
    expect((await send(proxy)).status).toBe(200)
    expect((await runPiko(`endpoint list -o table ${atNode(node)}`)).stdout).toContain('degraded')
  },
)

/** An agent that accepts four requests at a time, and a client of its own node or of another. */
async function startSlowAgent(isRelayed) {
  const service = await startService()
  const flags = [
    '--upstream.limits.max-unacked-streams=4',
    '--proxy.http2.max-concurrent-streams=2000',
  ]
  const [owner, other] = await startCluster(2, { flags })
  await startAgent(owner.addresses.upstream, service.address())
  await waitForEndpoint(other, 'n1')
  const entry = isRelayed ? other : owner
  const session = connect(`http://127.0.0.1:${entry.addresses.proxy.port}`)
  onTestFinished(() => session.destroy())
  await once(session, 'remoteSettings')
  const request = (length) =>
    Array.from({ length }, () =>
      session
        .request({ 'x-piko-endpoint': ENDPOINT })
        .on('error', () => {})
        .resume(),
    )
  return { service, owner, entry, session, request }
}

test('the entry node blames overload for requests that it relayed to a busy agent', async () => {
  const { service, owner, entry, session, request } = await startSlowAgent(true)
  request(1_500)
  await pauseOnceQueued(owner, 'agent')
  session.request({ 'x-piko-endpoint': ENDPOINT, ':path': '/unanswered' }).on('error', () => {})
  await once(service, 'unanswered')
  session.destroy()
  await expect.poll(async () => listOverloadReasons(entry)).toContain('the agent is overloaded')
})

test.each([false, true])(
  'queued requests survive a new tunnel (relayed: %s)',
  async (isRelayed) => {
    const { service, owner, request } = await startSlowAgent(isRelayed)
    const open = vi.spyOn(Tunnel.prototype, 'open')
    onTestFinished(() => open.mockRestore())
    const statuses = request(2_000).map(
      async (stream) => (await once(stream, 'response'))[0][':status'],
    )
    while (open.mock.calls.length < 2_000) await once(service, 'request')
    open.mock.contexts[0].renew()
    expect(new Set(await Promise.all(statuses))).toEqual(new Set([200]))
    await owner.log.logged('upstream disconnected')
  },
)
