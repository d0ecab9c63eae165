import { beforeEach, expect, test, vi } from 'vitest'
import { DeletedTenants } from '../../../base/tenants/deleted-tenants.ts'
import { FakeCalls } from '#test/support/fakes/fake-calls.ts'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { createCallHandler } from '../../../cluster/rpc/call.ts'
import { splitAgentKey } from '../agent-record.ts'
import { findAgents } from './agent-directory.ts'
import { AgentTable } from './agent-table.ts'
import { CHANGES_CALL, FeedReader } from './feed-reader.ts'
import { LocalAgents } from './local-agents.ts'
import { LastSeenSaver } from './last-seen-saver.ts'
import { getListenerEndpoint, splitAgentDirectoryId } from './last-seen.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const START_MS = 1_000 * HOUR_MS

beforeEach(() => {
  vi.useFakeTimers({ now: START_MS, toFake: ['Date'] })
  return () => vi.useRealTimers()
})

const pass = (ms: number) => vi.setSystemTime(Date.now() + ms)

/** A node with two workers, and the records of enrolled agents. */
function startNode(pageBytes = 100_000) {
  const workers = [new LocalAgents(), new LocalAgents()]
  const agents = new AgentTable(HOUR_MS)
  const calls = new FakeCalls()
  const read = (cursors) => workers.map((own) => own.read(cursors, pageBytes))
  calls.handle('n1', createCallHandler(CHANGES_CALL, read))
  const cluster = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  const feeds = new FeedReader(cluster, calls.from('n1'), agents)
  const records = new Map()
  const saved = new Map()
  const writes = []
  const tell = (key) =>
    agents.updateFromRecords(splitAgentKey(key), records.get(key), saved.get(key))
  const saver = new LastSeenSaver(agents, {
    putAll: async (_kind, changes) => {
      writes.push(changes.map(([key]) => key))
      for (const [key, { value }] of changes) saved.set(key, value)
      for (const [key] of changes) tell(key)
    },
  })
  return {
    workers,
    agents,
    saved,
    writes,
    enroll: (key: string, record = {}) => {
      records.set(key, { state: 'approved', labels: {}, enrolledAtMs: Date.now(), ...record })
      tell(key)
    },
    save: async () => {
      await feeds.read()
      return saver.save(Date.now())
    },
    find: async (search = {}) => {
      await feeds.read()
      agents.evictExpired(Date.now(), new DeletedTenants())
      const found = await findAgents(agents, { state: 'all', sort: 'name', limit: 100, ...search })
      return { ...found, names: found.items.map(({ id }) => splitAgentDirectoryId(id).name) }
    },
  }
}

function tunnel(name: string, { endpoint = name, labels = {}, isEnrolled = false } = {}) {
  const connectedAtMs = Date.now()
  return {
    routeKey: endpoint,
    tenantId: '',
    remoteAddress: '[2001:db8::7]:4000',
    announcement: {
      ...DEFAULT_ANNOUNCEMENT,
      name,
      version: '0.3.0',
      labels: new Map(Object.entries(labels)),
    },
    grant: isEnrolled ? { agentPublicKey: 'key', subject: name } : undefined,
    stats: () => ({ connectedAtMs }),
  }
}

test('AgentTable: a disconnected agent stays listed for a while with all the endpoints it last served', async () => {
  const { workers, find } = startNode()
  workers[0].addTunnel(tunnel('vm', { endpoint: 'long-ago' }))()
  const ends = ['a', 'b', 'c'].map((endpoint, i) =>
    workers[i % 2].addTunnel(tunnel('vm', { endpoint })),
  )
  pass(10 * MINUTE_MS)
  const shown = async () =>
    (await find()).items.map(({ state, lastSeen }) => [
      state,
      lastSeen.listeners.map(getListenerEndpoint),
    ])
  expect(await shown()).toEqual([['online', ['a', 'b', 'c']]])
  for (const end of ends) end()
  pass(HOUR_MS)
  expect(await shown()).toEqual([['gone', ['a', 'b', 'c']]])
  pass(1)
  expect(await shown()).toEqual([])
})

test("AgentTable: after a worker crashes, its agents' last-seen time is the time of the worker's last response", async () => {
  const { workers, find } = startNode()
  workers[1].addTunnel(tunnel('vm'))
  pass(MINUTE_MS)
  await find()
  workers.pop()
  pass(MINUTE_MS)
  const [row] = (await find()).items
  expect([row.state, row.lastKnown.atMs]).toEqual(['gone', START_MS + MINUTE_MS])
})

test("AgentTable: an agent cannot impersonate an enrolled agent's name or labels", async () => {
  const { workers, enroll, find } = startNode()
  enroll('pump', { labels: { site: 'a' } })
  workers[0].addTunnel(tunnel('pump', { labels: { site: 'x' } }))
  expect((await find()).items.map(({ state }) => state)).toEqual(['gone', 'online'])
  workers[0].addTunnel(tunnel('pump', { labels: { site: 'b', os: 'a=b' }, isEnrolled: true }))
  const [row] = (await find({ q: 'site=a' })).items
  expect(row.getLabels(row.listeners)).toEqual(['site=a', 'os=a=b'])
  expect(await find({ q: 'site=b' })).toMatchObject({ total: 0 })
})

test('findAgents: every search term must match some field, and each state is counted separately', async () => {
  const { workers, enroll, find } = startNode()
  enroll('acme/new', { state: 'pending', labels: { region: 'EU' } })
  workers[0].addTunnel(tunnel('Vm', { endpoint: 'shop', labels: { region: 'eu' } }))
  workers[0].addTunnel(tunnel('', { endpoint: 'wiki' }))()
  const names = async (q: string) => (await find({ q })).names
  expect(await names(' ')).toEqual(['2001:db8::7', 'Vm', 'new'])
  expect(await names('region=eu')).toEqual(['Vm', 'new'])
  expect(await names('vM db8::7 0.3 sho online')).toEqual(['Vm'])
  expect(await names('acme pending')).toEqual(['new'])
  expect(await find({ tenant: 'acme' })).toMatchObject({ names: ['new'] })
  expect(await find({ sort: 'recent' })).toMatchObject({ names: ['Vm', '2001:db8::7', 'new'] })
  expect(await find({ sort: 'silent' })).toMatchObject({ names: ['new', '2001:db8::7', 'Vm'] })
  expect(await find({ q: 'eu', state: 'pending' })).toMatchObject({
    total: 1,
    counts: { online: 1, gone: 0, pending: 1, removed: 0 },
  })
})

test('findAgents: pagination returns each agent once and in order, across internal batch boundaries', async () => {
  const { workers, find } = startNode()
  const names = Array.from({ length: 6_000 }, (_, i) => `vm-${(i * 7_919) % 6_000}`)
  for (const [i, name] of names.entries()) workers[i % 2].addTunnel(tunnel(name))
  const read = []
  let cursor
  do {
    const page = await find({ limit: 1_000, cursor })
    read.push(...page.names)
    cursor = page.next
  } while (cursor !== undefined)
  expect(read).toEqual(names.map((_, i) => `vm-${i}`))
})

test('LocalAgents: a change feed reader misses no agent when disconnected agents are evicted from the feed', async () => {
  const { workers, find } = startNode()
  workers[0].addTunnel(tunnel('stays'))
  const leave = workers[0].addTunnel(tunnel('leaves'))
  await find()
  leave()
  for (let i = 0; i < 20_000; i++) workers[0].addTunnel(tunnel(`pod-${i}`))()
  const { items, names } = await find()
  expect([names, items.map(({ state }) => state)]).toEqual([
    ['leaves', 'stays'],
    ['gone', 'online'],
  ])
})

test('LastSeenSaver: saves the last-seen time once when an agent is online and once on disconnect, but not on reconnects', async () => {
  const { workers, enroll, save, saved, writes } = startNode()
  enroll('pump')
  enroll('never-seen')
  workers[0].addTunnel(tunnel('ordinary'))
  let end = workers[0].addTunnel(tunnel('pump', { isEnrolled: true }))
  await save()
  for (let i = 0; i < 10; i++) {
    end()
    pass(MINUTE_MS - 1)
    await save()
    end = workers[i % 2].addTunnel(tunnel('pump', { isEnrolled: true }))
    await save()
  }
  expect(writes).toEqual([['pump']])
  pass(MINUTE_MS)
  await save()
  expect(saved.get('pump').atMs).toBe(Date.now())
  pass(MINUTE_MS)
  end()
  const goneAtMs = Date.now()
  for (let i = 0; i < 3; i++) {
    pass(HOUR_MS)
    await save()
  }
  expect(writes).toHaveLength(3)
  expect(saved.get('pump')).toMatchObject({ atMs: goneAtMs, address: '2001:db8::7' })
})

test('LastSeenSaver: saves the last-seen times of a large fleet in batches of 500', async () => {
  const { workers, enroll, save, writes } = startNode()
  for (let i = 0; i < 501; i++) {
    enroll(`pump-${i}`)
    workers[0].addTunnel(tunnel(`pump-${i}`, { isEnrolled: true }))
  }
  expect([await save(), await save(), await save()]).toEqual([true, false, false])
  expect(writes.map(({ length }) => length)).toEqual([500, 1])
})

test('AgentTable: an agent enrolled under a reused name inherits nothing from the previous agent', async () => {
  const { workers, enroll, find, save } = startNode()
  enroll('pump')
  workers[0].addTunnel(tunnel('pump', { isEnrolled: true }))()
  pass(HOUR_MS)
  await save()
  enroll('pump')
  expect((await find()).items[0].lastSeen).toBeUndefined()
})

test('AgentTable: the endpoint index returns the agents that currently serve an endpoint', async () => {
  const { workers, agents, find } = startNode()
  const owners = async (endpoint: string) => {
    await find()
    return Array.from(agents.byEndpoint.get(endpoint), ({ id }) => splitAgentDirectoryId(id).name)
  }
  const ends = ['a', 'b'].map((name) => workers[0].addTunnel(tunnel(name, { endpoint: 'shop' })))
  expect(await owners('shop')).toEqual(['a', 'b'])
  for (const end of ends) end()
  workers[0].addTunnel(tunnel('a', { endpoint: 'wiki' }))
  expect([await owners('shop'), await owners('wiki')]).toEqual([['b'], ['a']])
  pass(2 * HOUR_MS)
  expect(await owners('shop')).toEqual([])
})
