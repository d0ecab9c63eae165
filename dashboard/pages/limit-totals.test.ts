import { expect, test } from 'vitest'
import type { LimitsDocument, NodeLimitsDocument } from '#server/features/limits/limit-documents.ts'
import { listCertificates, sumExceededLimits, sumRefusals } from './limit-totals.ts'

const createNode = (node: Partial<NodeLimitsDocument>, index: number): NodeLimitsDocument => ({
  node_id: `n${index + 1}`,
  exceeded: [],
  refusals: [],
  bans: [],
  tenants: [],
  certificates: [],
  key_sets: [],
  ...node,
})

const createLimits = (...nodes: readonly Partial<NodeLimitsDocument>[]): LimitsDocument => ({
  nodes: nodes.map(createNode),
  missing_nodes: [],
})

test('listCertificates: deduplicates certificates across nodes and sorts them by expiry', () => {
  const late = { port: 'proxy', expires_at: '2027-01-01T00:00:00Z' } as const
  const soon = { port: 'admin', expires_at: '2026-01-01T00:00:00Z' } as const
  expect(
    listCertificates(createLimits({ certificates: [late, soon] }, { certificates: [late] })),
  ).toEqual([
    { ...soon, nodes: ['n1'] },
    { ...late, nodes: ['n1', 'n2'] },
  ])
})

test('rejection and exceeded-limit counts are summed over all nodes, and zero counts are omitted', () => {
  const refusal = { port: 'proxy', reason: 'expired', total: 2 } as const
  const limits = createLimits(
    { refusals: [refusal], exceeded: [{ limit: 'max_conns', total: 0 }] },
    { refusals: [refusal], exceeded: [{ limit: 'max_head', total: 3 }] },
  )
  expect(sumRefusals(limits)).toEqual([{ name: 'expired (proxy port)', total: 4 }])
  expect(sumExceededLimits(limits)).toEqual([{ name: 'max_head', total: 3 }])
})
