import { once } from 'node:events'
import { expect, test } from 'vitest'
import type { Listener } from '#sdk/index.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { startBalancer, startCluster } from '../../support/piko/cluster.ts'
import { startServer } from '../../support/piko/piko.ts'
import type { RunningServer } from '../../support/piko/piko.ts'
import { fetchEndpoint, startListener } from '../../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** What a listener of the SDK says of its tunnels. */

const BACKOFF = { minMs: 10, maxMs: 20 }

/** The names of the events about tunnels, in their order, from now on. */
function eventsOf(listener: Listener): string[] {
  const heard: string[] = []
  for (const event of ['connected', 'reconnecting', 'draining', 'unauthorized'] as const) {
    listener.on(event, () => heard.push(event))
  }
  return heard
}

function urlOf({ port }: { readonly port: number }): string {
  return `http://127.0.0.1:${port}`
}

async function restart(node: RunningServer, flags: readonly string[] = []): Promise<RunningServer> {
  await node.stop()
  const { port } = node.addresses.upstream
  return startServer(['--upstream.bind-addr', `127.0.0.1:${port}`, ...flags])
}

test('a listener emits "draining" when one node drains, even though its other tunnel stays open', async () => {
  const nodes = await startCluster(2, { flags: ['--grace-period', '20s'] })
  const [leaving, staying] = nodes as [ClusterMember, ClusterMember]
  let live = nodes
  const ports = () => live.map(({ addresses }) => addresses.upstream)
  const listener = await startListener(urlOf(await startBalancer(ports)))
  await Promise.all(nodes.map(async ({ log }) => log.logged('upstream connected')))
  const heard = eventsOf(listener)
  live = [staying]
  await leaving.stop()
  expect(heard).toEqual(['draining'])
  expect(staying.log.count('upstream disconnected')).toBe(0)
})

test('a listener emits "unauthorized" when its token is rejected on reconnect, and connects with the next token', async () => {
  const keys = [makeSigningKey('HS256'), makeSigningKey('HS256')] as const
  const flags = keys.map(({ verifier }) => ['--upstream.auth.hmac-secret-key', verifier])
  const [old, fresh] = (await Promise.all(keys.map(async (key) => signToken(key)))) as [
    string,
    string,
  ]
  let token = old
  const first = await startServer(flags[0])
  const listener = await startListener(urlOf(first.addresses.upstream), {
    backoff: BACKOFF,
    token: async () => token,
  })
  const refused = once(listener, 'unauthorized')
  await restart(first, flags[1])
  expect((await refused)[0]).toMatchObject({ code: 'unauthorized', status: 401 })
  token = fresh
  await once(listener, 'connected')
})

test('a listener with a static token gives up when the token is rejected on reconnect', async () => {
  const keys = [makeSigningKey('HS256'), makeSigningKey('HS256')] as const
  const flags = keys.map(({ verifier }) => ['--upstream.auth.hmac-secret-key', verifier])
  const first = await startServer(flags[0])
  const listener = await startListener(urlOf(first.addresses.upstream), {
    backoff: BACKOFF,
    token: await signToken(keys[0]),
  })
  const heard = eventsOf(listener)
  const iterated = (async () => {
    for await (const connection of listener) connection.destroy()
  })()
  await Promise.all([
    expect(iterated).rejects.toMatchObject({ code: 'unauthorized' }),
    restart(first, flags[1]),
  ])
  expect(heard.at(-1)).toBe('unauthorized')
})

test('with ready: "cluster", listen resolves only when both nodes serve the endpoint', async () => {
  const nodes = await startCluster(2, { flags: ['--proxy.hold', '0s'] })
  const url = urlOf(await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream)))
  const listener = await startListener(url, { ready: 'cluster' })
  listener.on('connection', (connection) => {
    connection.end('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n')
  })
  const statuses = await Promise.all(nodes.map(async (node) => (await fetchEndpoint(node)).status))
  expect([statuses, [...listener.nodes].toSorted()]).toEqual([
    [200, 200],
    ['n1', 'n2'],
  ])
})
