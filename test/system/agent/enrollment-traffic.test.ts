import { expect, onTestFinished, test, vi } from 'vitest'
import { countDials } from '../../support/piko/counted-connections.ts'
import { enrollAt, makeJoinKey, startEnrollingNode } from '../../support/piko/enrollment.ts'
import { startAgent } from '../../support/piko/piko.ts'
import { listenOn } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** How often an enrolled agent connects while it waits, is refused or renews its token. */

const PUMP = { params: { name: 'pump-1' } }

test('an agent that waits for approval asks often at first, and then less than twice an hour', async () => {
  const node = await startEnrollingNode()
  const dials = countDials(node.addresses.upstream.port)
  const token = enrollAt(node.url, 'pump-1', await makeJoinKey(node, { approve: true }))
  const skipped = { ms: 0 }
  const now = performance.now.bind(performance)
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + skipped.ms)
  onTestFinished(() => clock.mockRestore())
  const connectionsIn = async (minutes) => {
    const before = dials.count
    for (let i = 0; i < minutes * 6; i++, skipped.ms += 10_000) await token().catch(() => {})
    return dials.count - before
  }
  expect(await connectionsIn(2)).toBe(12)
  await connectionsIn(360)
  expect(await connectionsIn(600)).toBeLessThanOrEqual(20)
  await node.api.get('approveAgent', PUMP)
  await connectionsIn(41)
  await expect(token()).resolves.toBeTypeOf('string')
})

test('with connect.retry_refused, a removed agent keeps running and recovers when it is admitted', async () => {
  const node = await startEnrollingNode()
  const [joinKey, stateDir] = [await makeJoinKey(node, { uses: 2 }), makeStateDir()]
  await enrollAt(node.url, 'pump-1', joinKey, stateDir)()
  await node.api.get('removeAgent', PUMP)
  const flags = [
    `--state-dir=${stateDir}`,
    `--connect.join-key=${joinKey}`,
    '--connect.retry-refused=true',
  ]
  const { agent, log } = await startAgent(node.addresses.upstream, node.addresses.admin, {
    endpointId: 'pump-1',
    flags,
  })
  await log.logged('refused listeners will be restarted')
  expect(agent.refusedEndpoints).toBe('all')
  await node.api.get('clearAgent', PUMP)
  await log.logged('connected')
  expect(await Promise.race([agent.failed, Promise.resolve(agent.refusedEndpoints)])).toEqual([])
})

test('a token is renewed on the tunnel, and only with a valid signature', async () => {
  const node = await startEnrollingNode()
  const token = enrollAt(node.url, 'pump-1', await makeJoinKey(node))
  const { prefetch } = token
  const refusals = []
  token.prefetch = async (send) =>
    prefetch(async (body) => {
      if (body) refusals.push(await send({ ...body, machine: 'unsigned' }))
      return send(body)
    })
  await listenOn('pump-1', { url: node.url, token })
  const dials = countDials(node.addresses.upstream.port)
  // Skip half of the token's hour. A token that lives for seconds would expire during a stall.
  const { now } = Date
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 30 * 60_000)
  onTestFinished(() => clock.mockRestore())
  const [tunnel] = node.server.components.registry.getUpstreams('pump-1')
  tunnel.requestToken()
  await node.log.logged('upstream token renewed')
  expect([dials.count, refusals]).toEqual([0, [{}]])
})
