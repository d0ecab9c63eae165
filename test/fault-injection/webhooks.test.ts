import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { EVENT_TYPES } from '#server/base/events/event.ts'
import { buildSignatureHeaders } from '#server/features/webhooks/webhook-signature.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import {
  adminPage,
  startBalancer,
  startCluster,
  startMember,
  startNodeProcess,
  waitForEndpoint,
} from '../support/piko/cluster.ts'
import type { ClusterMember } from '../support/piko/cluster.ts'
import { startAgent, startAgentOf, startServer } from '../support/piko/piko.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { TestReceiver } from '../support/admin/webhook-receiver.ts'
import { eventually } from '../support/runner/eventually.ts'

/** Real nodes and agents, and receivers that are down or written as the documentation says. */

const PAGE = readFileSync('docs/guides/event-webhooks.md', 'utf8')

/** Starts the receiver of the documentation; resolves with its port. */
async function documentedReceiver(secret: string) {
  const folder = mkdtempSync(join(tmpdir(), 'piko-webhook-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'receiver.mjs')
  writeFileSync(file, /```js\n([^]*?)```/.exec(PAGE)?.[1] ?? '')
  const program = new RunningProgram([file], { WEBHOOK_SECRET: secret, PORT: '0' })
  const [, port] = await program.line(/listening on port (\d+)/)
  return { program, url: `http://127.0.0.1:${port}/` }
}

test('the example receiver from the docs accepts events, and rejects forged signatures and stale timestamps', async () => {
  const secret = `whsec_${Buffer.alloc(32, 7).toString('base64')}`
  const { program, url } = await documentedReceiver(secret)
  const webhooks = [{ url, secret: `${secret} whsec_${Buffer.alloc(24).toString('base64')}` }]
  const node = await startServer([], JSON.stringify({ webhooks }))
  await startAgent(node.addresses.upstream, { port: 1 })
  await program.line(/^endpoint\.online my-endpoint \{\}$/)
  await program.line(/^tunnel\.connected my-endpoint .*"client_ip":"127\.0\.0\.1"/)

  const send = async (timestampSeconds: number, key: string) => {
    const body = JSON.stringify({ id: 'x', type: 'node.left', subject: 'n', data: {} })
    const headers = buildSignatureHeaders({ id: 'x', timestampSeconds, body }, key)
    return (await fetch(url, { method: 'POST', headers, body })).status
  }
  const nowSeconds = Math.floor(Date.now() / 1_000)
  const forged = `whsec_${Buffer.alloc(32, 8).toString('base64')}`
  expect(await send(nowSeconds, secret)).toBe(204)
  expect(await send(nowSeconds, forged)).toBe(401)
  expect(await send(nowSeconds - 600, secret)).toBe(401)
})

/** The port of a service that does not run: these tests send no requests. */
const SERVICE = { port: 1 }

test('an agent that flaps five times produces one endpoint.online and one endpoint.offline event', async () => {
  const receiver = await TestReceiver.start()
  const yaml = receiver.yaml(['endpoint.*'], 'events: { settle: 2s }')
  const node = await startServer([], yaml)
  for (let flap = 0; flap < 5; flap++) {
    const agent = await startAgent(node.addresses.upstream, SERVICE)
    await node.log.logged('upstream connected', flap + 1)
    await agent.stop()
    await node.log.logged('upstream disconnected', flap + 1)
  }
  await receiver.event(({ type }) => type === 'endpoint.offline')
  expect(receiver.summary).toEqual(['endpoint.online my-endpoint', 'endpoint.offline my-endpoint'])
})

test('a rolling restart of all nodes produces no endpoint or tunnel events', async () => {
  const receiver = await TestReceiver.start()
  const yaml = receiver.yaml(['endpoint.*', 'tunnel.*'], 'events: { settle: 2s }')
  const flags = ['--grace-period', '10s']
  const nodes = new Set<ClusterMember>(await startCluster(3, { flags, yaml }))
  const balancer = await startBalancer(() => [...nodes].map(({ addresses }) => addresses.upstream))
  const agent = await startAgent(balancer, SERVICE, { flags: ['--connect.tunnels', '2'] })
  await receiver.event(({ type }) => type === 'endpoint.online')
  await agent.log.logged('connected', 2)
  const before = ['endpoint.online', 'tunnel.connected', 'tunnel.connected']

  for (const [index, old] of [...nodes].entries()) {
    const { gossip } = ([...nodes].at(-1) as ClusterMember).addresses
    const address = formatHostPort(gossip)
    nodes.add(await startMember(`new${index}`, [...flags, '--cluster.join', address], yaml))
    nodes.delete(old)
    await old.stop()
  }
  await agent.stop()
  await receiver.event(({ type }) => type === 'tunnel.disconnected')
  await receiver.event(({ type }) => type === 'endpoint.offline')
  const types = receiver.events.map(({ type }) => type)
  expect(types.slice(0, 3).toSorted()).toEqual(before)
  // Tunnels that ended on the same node are one event.
  expect(new Set(types.slice(3))).toEqual(new Set(['endpoint.offline', 'tunnel.disconnected']))
  expect(types.filter((type) => type === 'endpoint.offline')).toHaveLength(1)
  expect(new Set(receiver.events.map(({ id }) => id)).size).toBe(types.length)
})

test('a receiver gets every event in order after it recovers from an outage, and no event id is reused', async () => {
  const receiver = await TestReceiver.start()
  const yaml = receiver.yaml(['endpoint.*', 'tunnel.*'], 'events: { settle: 500ms }')
  const nodes = await startCluster(2, { yaml })
  const endpointIds = ['a', 'b', 'c']
  const api = new ApiClient(nodes[0] as ClusterMember)
  const seen = async (type: string, count: number) =>
    eventually(async () => {
      const { events } = await api.get<{ events: object[] }>('listEvents', {
        query: { types: type },
      })
      expect(events.length).toBe(count)
    })

  receiver.isUp = false
  for (const round of [1, 2, 3]) {
    // Each time to another node.
    const { upstream } = (nodes[round % 2] as ClusterMember).addresses
    const agent = await startAgentOf(upstream, SERVICE, { endpointIds })
    await seen('endpoint.online', round * 3)
    await agent.stop()
    await seen('endpoint.offline', round * 3)
  }
  expect(receiver.refused.length).toBeGreaterThan(0)
  receiver.isUp = true
  await eventually(() => expect(receiver.events.length).toBe(36), 30_000)

  const meanings = new Map<string, object>()
  for (const event of [...receiver.refused, ...receiver.events]) {
    expect(meanings.get(event.id) ?? event).toEqual(event)
    meanings.set(event.id, event)
  }
  expect(meanings.size).toBe(36)
  for (const id of endpointIds) {
    const types = receiver.events.filter(({ subject }) => subject === id).map(({ type }) => type)
    const states = types.filter((type) => type.startsWith('endpoint.'))
    expect(states).toEqual([1, 2, 3].flatMap(() => ['endpoint.online', 'endpoint.offline']))
    const tunnels = types.filter((type) => type.startsWith('tunnel.'))
    expect(tunnels).toEqual([1, 2, 3].flatMap(() => ['tunnel.connected', 'tunnel.disconnected']))
  }
})

test('no event is lost when the delivering node is killed with events in its queue', async () => {
  const receiver = await TestReceiver.start()
  const folder = mkdtempSync(join(tmpdir(), 'piko-webhook-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'piko.yaml')
  writeFileSync(file, receiver.yaml(['endpoint.*', 'tunnel.*', 'node.unreachable']))
  const flags = ['--config.path', file]
  const oldest = await startNodeProcess('n1', flags)
  const joined = [...flags, `--cluster.join=${formatHostPort(oldest.gossip)}`]
  const [second] = await Promise.all([
    startNodeProcess('n2', joined),
    startNodeProcess('n3', joined),
  ])

  receiver.isUp = false
  const endpointIds = Array.from({ length: 50 }, (_, i) => `e${i}`)
  await startAgentOf(second.upstream, SERVICE, { endpointIds })
  // The oldest node may die before it has broadcast these. Its successor then emits them again.
  await eventually(async () => expect(await waitingEvents(oldest.admin)).toBe(100), 10_000)
  await eventually(() => expect(receiver.refused.length).toBeGreaterThan(0), 10_000)
  await oldest.program.stop('SIGKILL')
  receiver.isUp = true
  await eventually(() => expect(new Set(receiver.summary).size).toBe(101), 40_000)
  expect(receiver.summary).toContain('node.unreachable n1')
  for (const id of endpointIds) {
    expect(receiver.summary).toContain(`endpoint.online ${id}`)
    expect(receiver.summary).toContain(`tunnel.connected ${id}`)
  }
  expect(new Set(receiver.events.map(({ id }) => id)).size).toBe(101)
})

test('a restart with state_dir keeps queued events, and does not repeat endpoint.online', async () => {
  const receiver = await TestReceiver.start()
  const folder = mkdtempSync(join(tmpdir(), 'piko-webhook-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const yaml = receiver.yaml(['endpoint.online'], 'events: { settle: 1h }')
  const start = async (endpointId: string) => {
    const node = await startServer([`--state-dir=${folder}`], yaml)
    for (const id of new Set(['shop', endpointId])) {
      await startAgentOf(node.addresses.upstream, SERVICE, { endpointIds: [id] })
    }
    return node
  }
  receiver.isUp = false
  const first = await start('shop')
  await eventually(async () => expect(await waitingEvents(first.addresses.admin)).toBe(1), 10_000)
  await first.stop()
  receiver.isUp = true
  const second = await start('wiki')
  await receiver.event(({ subject }) => subject === 'wiki')
  await eventually(async () => expect(await waitingEvents(second.addresses.admin)).toBe(0), 10_000)
  expect(receiver.summary.toSorted()).toEqual(['endpoint.online shop', 'endpoint.online wiki'])
})

test('an endpoint event is saved before it is delivered, so a crash cannot undo it', async () => {
  const receiver = await TestReceiver.start()
  const folder = makeStateDir()
  const yaml = receiver.yaml(['endpoint.*'], 'events: { settle: 100ms }')
  const node = await startServer([`--state-dir=${folder}`], yaml)
  const readSaved = () => readFileSync(join(folder, 'online-endpoints.json'), 'utf8')
  const agent = await startAgent(node.addresses.upstream, SERVICE)
  const { id } = await receiver.event(({ type }) => type === 'endpoint.online')
  expect(readSaved()).toContain(id)
  await agent.stop()
  await receiver.event(({ type }) => type === 'endpoint.offline')
  expect(readSaved()).not.toContain(id)
})

test('a node that reported endpoints while it was cut off corrects them after its restart', async () => {
  const receiver = await TestReceiver.start()
  const yaml = receiver.yaml(['endpoint.*'], 'events: { settle: 100ms }')
  const config = join(makeStateDir(), 'piko.yaml')
  writeFileSync(config, yaml)
  const peer = await startNodeProcess('n1', [`--config.path=${config}`])
  const flags = [`--state-dir=${makeStateDir()}`, `--cluster.join=${formatHostPort(peer.gossip)}`]
  const node = await startMember('n2', flags, yaml)
  await startAgentOf(peer.upstream, SERVICE, { endpointIds: ['shop'] })
  await receiver.event(({ subject }) => subject === 'shop')
  await waitForEndpoint(node, 'n1', { endpointId: 'shop' })

  peer.program.child.kill('SIGSTOP')
  await receiver.event(({ type }) => type === 'endpoint.offline')
  const agent = await startAgentOf(node.addresses.upstream, SERVICE, { endpointIds: ['wiki'] })
  await receiver.event(({ subject }) => subject === 'wiki')
  await node.stop()
  await agent.stop()
  peer.program.child.kill('SIGCONT')
  await startMember('n2', flags, yaml)

  const getLastTypes = () => Object.fromEntries(receiver.events.map((e) => [e.subject, e.type]))
  const expected = { shop: 'endpoint.online', wiki: 'endpoint.offline' }
  await eventually(async () => expect(getLastTypes()).toEqual(expected), 20_000)
})

test('the last node warns when it shuts down with undelivered events and no state_dir', async () => {
  const receiver = await TestReceiver.start()
  receiver.isUp = false
  const node = await startServer([], receiver.yaml(['endpoint.online']))
  await startAgent(node.addresses.upstream, SERVICE)
  await eventually(async () => expect(await waitingEvents(node.addresses.admin)).toBe(1), 10_000)
  await node.stop()
  expect(node.log.messages).toContain(
    'undelivered webhook events dropped at shutdown; set state_dir to keep them',
  )
})

test('a node that started alone fetches the queued events of a node that it discovers later', async () => {
  const receiver = await TestReceiver.start()
  receiver.isUp = false
  const yaml = receiver.yaml(['endpoint.online'])
  const [alone, holder] = [await startMember('n1', [], yaml), await startMember('n2', [], yaml)]
  await startAgent(holder.addresses.upstream, SERVICE)
  await eventually(async () => expect(await waitingEvents(holder.addresses.admin)).toBe(1), 10_000)
  const query = { types: 'endpoint.online' }
  const { events } = await new ApiClient(holder).get('listEvents', { query })
  const addresses = [alone, holder].map((node) => formatHostPort(node.addresses.gossip))
  await startMember('n3', [`--cluster.join=${addresses.join(',')}`], yaml)
  await eventually(async () => {
    const listed = await new ApiClient(alone).get('listEvents', { query })
    expect(listed.events).toEqual(events)
    expect(await waitingEvents(alone.addresses.admin)).toBe(1)
  }, 20_000)
})

test('a clock that is two years ahead does not expire queued events, at run time or on restart', async () => {
  const receiver = await TestReceiver.start()
  receiver.isUp = false
  const yaml = receiver.yaml(['endpoint.online'], 'events: { settle: 1h }')
  const folders = [makeStateDir(), makeStateDir()]
  const first = await startMember('n1', [`--state-dir=${folders[0]}`], yaml)
  await startAgent(first.addresses.upstream, SERVICE)
  await expect.poll(() => receiver.refused.length, { timeout: 20_000 }).toBeGreaterThan(0)
  const [event] = receiver.refused
  vi.setSystemTime(Date.now() + 2 * 365 * 86_400_000)
  onTestFinished(() => void vi.useRealTimers())
  const joins = `--cluster.join=${formatHostPort(first.addresses.gossip)}`
  const second = await startMember('n2', [`--state-dir=${folders[1]}`, joins], yaml)
  await eventually(async () => {
    expect((await new ApiClient(second).get('listEvents')).events).toContainEqual(event)
    expect(await waitingEvents(second.addresses.admin)).toBe(1)
  }, 20_000)
  await second.stop()
  await first.stop()
  receiver.isUp = true
  // This directory has the event only because its node has read the other one.
  await startMember('n2', [`--state-dir=${folders[1]}`], yaml)
  await receiver.event(({ id }) => id === event.id)
})

test('two webhooks on the same host share one metric series', async () => {
  const { port, secret } = await TestReceiver.start()
  const webhooks = ['a', 'b'].map((path) => ({ url: `http://127.0.0.1:${port}/${path}`, secret }))
  const { text } = await adminPage(await startServer([], JSON.stringify({ webhooks })), '/metrics')
  expect(text.match(/^piko_webhooks_waiting_events/gm)).toHaveLength(1)
})

async function waitingEvents({ port }: HostPort): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
  return Number(/^piko_webhooks_waiting_events\{.*\} (\d+)$/m.exec(text)?.[1] ?? 0)
}

test('events.md lists every event type with its description', () => {
  const reference = readFileSync('docs/reference/events.md', 'utf8')
  const rows = Array.from(reference.matchAll(/^\| `([a-z]+\.[a-z]+)` \| (.*) \|$/gm))
  expect(Object.fromEntries(rows.map(([, type, meaning]) => [type, meaning]))).toEqual(EVENT_TYPES)
})
