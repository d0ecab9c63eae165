import { expect, test } from 'vitest'
import type {
  LimitsDocument,
  NodeLimitsDocument,
} from '../../src/server/features/limits/limit-documents.ts'
import { certificatesOf, exceededLimitsOf, refusalsOf } from './limit-totals.ts'

const nodeOf = (node: Partial<NodeLimitsDocument>, index: number): NodeLimitsDocument => ({
  node_id: `n${index + 1}`,
  exceeded: [],
  refusals: [],
  bans: [],
  tenants: [],
  certificates: [],
  key_sets: [],
  ...node,
})

const limitsOf = (...nodes: readonly Partial<NodeLimitsDocument>[]): LimitsDocument => ({
  nodes: nodes.map(nodeOf),
  missing_nodes: [],
})

test('certificatesOf: lists a certificate shared by several nodes once, soonest expiry first', () => {
  const late = { port: 'proxy', expires_at: '2027-01-01T00:00:00Z' } as const
  const soon = { port: 'admin', expires_at: '2026-01-01T00:00:00Z' } as const
  expect(
    certificatesOf(limitsOf({ certificates: [late, soon] }, { certificates: [late] })),
  ).toEqual([
    { ...soon, nodes: ['n1'] },
    { ...late, nodes: ['n1', 'n2'] },
  ])
})

test('refusals and exceeded limits are summed over all nodes, omitting zero counts', () => {
  const refusal = { port: 'proxy', reason: 'expired', total: 2 } as const
  const limits = limitsOf(
    { refusals: [refusal], exceeded: [{ limit: 'max_conns', total: 0 }] },
    { refusals: [refusal], exceeded: [{ limit: 'max_head', total: 3 }] },
  )
  expect(refusalsOf(limits)).toEqual([{ name: 'expired (proxy port)', total: 4 }])
  expect(exceededLimitsOf(limits)).toEqual([{ name: 'max_head', total: 3 }])
})
