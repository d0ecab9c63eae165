import { expect, test, vi } from 'vitest'
import { COHORTS_MAX } from '../../update-reports.ts'
import { AgentTable } from './agent-table.ts'
import { toAgentDirectoryId } from './last-seen.ts'
import { countVersions, summarizeUpdates } from './update-summary.ts'

const FEEDS = ['n1', 'n2'].map((nodeId) => ({ nodeId, readAtMs: 2 }))
const FAILURE = { version: '2.0.0', attempt: 0, reason: 'signature', message: '' }
const APPROVED = { state: 'approved', labels: {}, enrolledAtMs: 0 }

function toLastSeen(status) {
  const update = { group: 'canary', bucket: 0, keys: [], ...status }
  return { atMs: 1, version: '1.0.0', platform: '', address: '', listeners: [], update }
}

function report(agents, name, status, isEnrolled = false) {
  const id = toAgentDirectoryId({ name, tenantId: '', isEnrolled })
  for (const feed of FEEDS)
    agents.applyChange(feed, { id, tunnels: 2, sighting: toLastSeen(status) })
}

test('summarizeUpdates: counts each device once, also after its nodes are lost', async () => {
  const agents = new AgentTable(0)
  report(agents, 'a', { bucket: 1 })
  report(agents, 'b', { bucket: 2 })
  report(agents, 'c', { group: 'other', failure: FAILURE })
  expect(await summarizeUpdates(agents, 'canary')).toMatchObject({
    cohorts: [{ online: 2, offline: 0, devices: [{ name: 'a' }, { name: 'b' }] }],
    truncatedGroups: { size: 0 },
  })
  for (const feed of FEEDS) agents.closeFeed(feed)
  expect(await summarizeUpdates(agents)).toMatchObject({
    cohorts: [{ offline: 2 }, { offline: 1, failed: { version: '2.0.0' } }],
  })
})

test('summarizeUpdates: limits its cohorts, and names the groups that lost one', async () => {
  const agents = new AgentTable(0)
  for (let i = 0; i <= COHORTS_MAX; i++)
    report(agents, `d${i}`, { group: `g${i}`, failure: FAILURE })
  expect(await summarizeUpdates(agents)).toMatchObject({
    cohorts: { length: COHORTS_MAX },
    truncatedGroups: new Set([`g${COHORTS_MAX}`]),
  })
  expect(await countVersions(agents)).toMatchObject({ total: COHORTS_MAX + 1 })
})

test('AgentTable: reports an update failure once, across reconnects and restarts', () => {
  const agents = new AgentTable(0)
  agents.onUpdateFailure = vi.fn()
  agents.updateFromRecords({ name: 'a', tenantId: '' }, APPROVED, toLastSeen({ failure: FAILURE }))
  for (const attempt of [0, 1, 1]) {
    report(agents, 'a', { failure: { ...FAILURE, attempt } }, true)
    for (const feed of FEEDS) agents.closeFeed(feed)
    expect(agents.onUpdateFailure).toHaveBeenCalledTimes(attempt)
  }
})
