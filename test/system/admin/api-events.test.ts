import { expect, test } from 'vitest'
import type { EventDocument } from '#server/base/events/event.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { startCluster, startMember, type ClusterMember } from '../../support/piko/cluster.ts'
import { formatHostPort } from '#std/host-port.ts'
import { startAgent, startServer } from '../../support/piko/piko.ts'
import { eventually } from '../../support/runner/eventually.ts'

/** Readers of events get those of the whole cluster from any node. */

const SERVICE = { port: 1 }
const TUNNELS = { types: 'tunnel.*' }

type Stream = AsyncGenerator<EventDocument, void>

async function next(stream: Stream): Promise<string> {
  const { value } = await stream.next()
  return `${value?.type} ${value?.subject}`
}

test("every node serves the whole cluster's events, and a stream resumes from Last-Event-ID", async () => {
  const nodes = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const [n1, n2] = nodes.map((node) => new ApiClient(node)) as [ApiClient, ApiClient]
  const agent = await startAgent(nodes[1].addresses.upstream, SERVICE)
  // The event may be older than the stream.
  const stream: Stream = n1.events('followEvents', { query: { ...TUNNELS, last: '10' } })
  expect(await next(stream)).toBe('tunnel.connected my-endpoint')
  await stream.return()
  await agent.stop()

  const ended = { types: 'tunnel.disconnected' }
  const event = { subject: 'my-endpoint', node_id: 'n2', data: { reason: 'closed' } }
  for (const api of [n1, n2]) {
    const list = async () => api.get('listEvents', { query: ended })
    await eventually(async () => expect(await list()).toMatchObject({ events: [event] }), 10_000)
  }
  const headers = { 'last-event-id': n1.lastEventId }
  for (const api of [n1, n2]) {
    const again: Stream = api.events('followEvents', { query: TUNNELS, headers })
    expect(await next(again)).toBe('tunnel.disconnected my-endpoint')
    await again.return()
  }

  // A node that starts knows what happened before.
  const join = ['--cluster.join', formatHostPort(nodes[0].addresses.gossip)]
  const n3 = new ApiClient(await startMember('n3', join))
  const list = async () => n3.get('listEvents', { query: ended })
  await eventually(async () => expect(await list()).toMatchObject({ events: [event] }), 10_000)
})

test('an unknown event type filter is rejected with the list of valid ones', async () => {
  const node = await startServer()
  const answer = await new ApiClient(node).call('listEvents', { query: { types: 'endpoint.off' } })
  expect(answer).toMatchObject({
    status: 400,
    body: { error: expect.stringContaining('endpoint.*') },
  })
})
