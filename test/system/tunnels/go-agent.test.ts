import { describe, expect, test } from 'vitest'
import type { Stream } from '#core/yamux/session.ts'
import {
  waitForEndpoint,
  metricOf,
  startCluster,
  type ClusterMember,
} from '../../support/piko/cluster.ts'
import { GoListener } from '../../support/piko/go-listener.ts'
import { dialPort, ENDPOINT } from '../../support/piko/piko.ts'
import { PLACEMENTS, type Placement, TcpRouteClient } from '../../support/piko/tcp.ts'

/**
 * Agents of the Go Piko, which cannot end one direction of a connection: when their service
 * has closed it, they read nothing more. Clients that know half-close may keep theirs open.
 */

const SWITCH = 'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n'
const TO = `Host: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const ASK = `GET / HTTP/1.1\r\n${TO}Connection: Upgrade\r\nUpgrade: chat\r\n\r\n`

/** An agent whose service says `text` to the first bytes of a client, and closes. */
async function startSaying(text: string, placement: Placement) {
  const count = placement === 'one node' ? 1 : 2
  const nodes = (await startCluster(count)) as [ClusterMember, ...ClusterMember[]]
  const [owner] = nodes
  const edge = nodes.at(-1) as ClusterMember
  await GoListener.start(owner.addresses.upstream, (stream) => say(stream, text))
  await owner.log.logged('upstream connected')
  if (edge !== owner) await waitForEndpoint(edge, owner.id)
  return { owner, edge }
}

function say(stream: Stream, text: string): void {
  stream.attach({
    data: () => {
      stream.write(Buffer.from(text))
      stream.end()
    },
    end() {},
    drain() {},
    reset() {},
  })
}

async function inFlight(node: ClusterMember, metric: string): Promise<void> {
  await expect.poll(async () => metricOf(node, metric)).toBe(0)
}

describe.each(PLACEMENTS)('with client and upstream on %s', (placement) => {
  test('no stream to a Go Piko agent leaks when a TCP service closes', async () => {
    const { owner, edge } = await startSaying('bye', placement)
    const client = new TcpRouteClient(edge, { 'x-piko-half-close': 'true' })
    await client.opened()
    client.socket.send(Buffer.from('hello'))
    // Only the agent's own node knows before the handshake that both directions end together.
    if (placement === 'one node') expect(await client.closed()).toBe(1000)
    else await client.hears('bye|')
    expect(client.heard).toMatch(/^bye/)
    await inFlight(owner, 'piko_upstreams_open_streams')
  })

  test('no stream to a Go Piko agent leaks when a service closes an upgraded connection', async () => {
    const { owner, edge } = await startSaying(`${SWITCH}bye`, placement)
    const client = await dialPort(edge.addresses.proxy)
    client.send(ASK)
    expect(await client.rest()).toMatch(/bye$/)
    if (placement === 'two nodes') client.finish()
    await inFlight(edge, 'piko_proxy_requests_in_flight')
    await inFlight(owner, 'piko_upstreams_open_streams')
  })
})
