import { expect, test } from 'vitest'
import { AGENT_RECORD, agentKey, splitAgentKey } from './agent-record.ts'

test.each(['', 'acme'])(
  'agentKey: builds the record key for an agent in the tenant "%s"',
  (tenantId) => {
    const agent = { tenantId, name: 'pump-17' }
    expect(splitAgentKey(agentKey(agent))).toEqual(agent)
  },
)

test('the agent record validator rejects an unknown state, and patterns or labels that are not strings', () => {
  const agent = {
    publicKey: 'key',
    state: 'pending',
    labels: { fleet: 'pumps' },
    listen: ['pump-17'],
    joinKeyId: 'id',
    enrolledAtMs: 1,
  }
  expect(AGENT_RECORD.parse(agent)).toBe(agent)
  for (const wrong of [{ state: 'paused' }, { listen: [1] }, { labels: { fleet: null } }]) {
    expect(AGENT_RECORD.parse({ ...agent, ...wrong })).toBeUndefined()
  }
})
