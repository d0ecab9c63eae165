import { expect, test } from 'vitest'
import { EventBus } from '../../../base/events/event-bus.ts'
import { AgentTable } from './agent-table.ts'
import { DuplicateDetector } from './duplicate-detector.ts'
import { toAgentDirectoryId } from './last-seen.ts'
import { LocalAgents } from './local-agents.ts'

const ID = toAgentDirectoryId({ name: 'pump-1', tenantId: 'acme', isEnrolled: true })

/** A tunnel that opened `open` seconds ago, and had its last byte `quiet` seconds ago. */
function tunnelOf({ machine, address = '192.0.2.1', open = 100, quiet = 1, isActive = true }) {
  return {
    grant: { agentPublicKey: 'key', subject: 'pump-1', tenantId: 'acme', agentMachine: machine },
    announcement: { version: '', platform: '', labels: new Map() },
    routeKey: 'pump-1',
    remoteAddress: `${address}:1`,
    openedAtMs: performance.now() - open * 1_000,
    lastReceivedMs: performance.now() - quiet * 1_000,
    isActive,
    stats: () => ({ connectedAtMs: 1 }),
  }
}

/** Nodes of one process each, as one of them sees them. */
function cluster(size) {
  const nodes = Array.from({ length: size }, () => ({ own: new LocalAgents(), cursors: {} }))
  const [agents, events, raised] = [new AgentTable(0), new EventBus('n1'), []]
  events.subscribe(({ tenantId, subject, data }) => raised.push({ tenantId, subject, ...data }))
  const calls = {
    call: async (index, _, ids) => nodes[index].own.getMachineSpans(ids, performance.now()),
  }
  const logger = { child: () => ({ warn() {} }) }
  const detector = new DuplicateDetector({ calls, events, logger }, agents)
  agents.updateFromRecords({ name: 'pump-1', tenantId: 'acme' }, { state: 'approved', labels: {} })
  const round = async (reports = true) => {
    for (const node of nodes) {
      const { feedId, changes } = node.own.read(node.cursors, 1e6)
      for (const change of changes) agents.applyChange(node, change)
      if (changes.length > 0) node.cursors[feedId] = changes.at(-1).serial
    }
    await detector.check(Object.keys(nodes), reports)
    return agents.get(ID).isDuplicated
  }
  return { open: (at, tunnel) => nodes[at % size].own.addTunnel(tunnel), round, raised }
}

const OTHER = '192.0.2.2'

test.each([
  ['a cloned agent', true, { machine: 'a' }, { machine: 'b', open: 17 }],
  ['a copied state directory', true, { machine: 'a--x' }, { machine: 'a--y' }],
  ['a clone without a machine ID', true, { machine: 'a' }, { machine: '' }],
  ['two addresses without machine IDs', true, { machine: '' }, { machine: '', address: OTHER }],
  ['one address without machine IDs', false, { machine: '' }, { machine: '' }],
  ['two addresses of one machine', false, { machine: 'a' }, { machine: 'a', address: OTHER }],
  ['a replacement that starts early', false, { machine: 'a' }, { machine: 'b', open: 14 }],
  ['a dead tunnel', false, { machine: 'a', quiet: 39 }, { machine: 'b', open: 35 }],
  ['a tunnel that drains or is silent', false, { machine: 'a', isActive: false }, { machine: 'b' }],
  ['a token from a 0.3.0 node', false, { machine: 'a' }, { machine: undefined }],
  ['a 0.3.0 agent in the same directory', false, { machine: 'a--x' }, { machine: 'a' }],
])('DuplicateDetector: %s is a duplicate: %s', async (_, isDuplicate, ...tunnels) => {
  for (const size of [1, 2]) {
    const { open, round, raised } = cluster(size)
    for (const [at, tunnel] of tunnels.entries()) open(at, tunnelOf(tunnel))
    expect([await round(), await round()]).toEqual([isDuplicate, isDuplicate])
    expect(raised).toHaveLength(Number(isDuplicate))
  }
})

test('DuplicateDetector: flags a cloned agent once a token renewal identifies its machine, and clears the flag when the clone disconnects', async () => {
  const { open, round, raised } = cluster(2)
  const first = tunnelOf({ machine: undefined })
  open(0, first)
  const close = open(1, tunnelOf({ machine: 'b', address: OTHER, open: 50 }))
  expect(await round()).toBe(false)
  first.grant.agentMachine = 'a'
  expect([await round(false), raised]).toEqual([true, []])

  const closeMoved = open(0, tunnelOf({ machine: 'b', address: OTHER, open: 1 }))
  close()
  expect(await round()).toBe(true)
  const addresses = { address: OTHER, other_address: '192.0.2.1' }
  expect(raised).toEqual([{ tenantId: 'acme', subject: 'pump-1', ...addresses }])
  closeMoved()
  expect(await round()).toBe(false)
})
