import { expect, test } from 'vitest'
import {
  mergeAgentDocuments,
  type AgentDocument,
  type PastRequestDocument,
} from './agent-document.ts'

function agentOf(nodes: Record<string, number>, times: readonly string[]): AgentDocument {
  const listener = {
    endpoint_id: 'shop',
    service: 'localhost:3000',
    access: 'curl',
    connected: Object.keys(nodes).length > 0,
    nodes: Object.entries(nodes).map(([id, rttMs]) => ({ id, rtt_ms: rttMs })),
  }
  const requests = times.map((time) => ({ time }) as PastRequestDocument)
  return { version: '1', listeners: [listener], requests }
}

test("mergeAgentDocuments: merges a listener's nodes across processes and sorts requests newest first", () => {
  const merged = mergeAgentDocuments([
    agentOf({}, ['2026-01-01T00:00:03Z', '2026-01-01T00:00:01Z']),
    agentOf({ n1: 5, n2: 7 }, ['2026-01-01T00:00:02Z']),
    agentOf({ n1: 4 }, []),
  ])
  expect(merged.listeners).toMatchObject([
    {
      connected: true,
      nodes: [
        { id: 'n1', rtt_ms: 4 },
        { id: 'n2', rtt_ms: 7 },
      ],
    },
  ])
  expect(merged.requests.map(({ time }) => time.slice(18, 19))).toEqual(['3', '2', '1'])
})

test('mergeAgentDocuments: the merged request history is capped at the per-process history size', () => {
  const times = Array.from({ length: 80 }, () => '2026-01-01T00:00:00Z')
  expect(mergeAgentDocuments([agentOf({}, times), agentOf({}, times)]).requests).toHaveLength(100)
})
