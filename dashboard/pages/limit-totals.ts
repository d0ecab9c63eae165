import type {
  LimitsDocument,
  NodeLimitsDocument,
} from '../../src/server/features/limits/limit-documents.ts'
import { compareNaturally } from '../../src/std/natural-order.ts'

type Certificate = NodeLimitsDocument['certificates'][number]
type Port = NonNullable<NodeLimitsDocument['ports']>[number]
type Ban = NodeLimitsDocument['bans'][number]

/** An item together with the ids of the nodes that report it. */
export type OnNodes<Fact> = Fact & { readonly nodes: readonly string[] }

/** A count summed over all nodes. */
export interface Total {
  readonly name: string
  readonly total: number
}

/** Lists the ports' certificates, soonest expiry first. */
export function certificatesOf(limits: LimitsDocument): OnNodes<Certificate>[] {
  return onNodes(limits, ({ certificates }) => certificates).toSorted((a, b) =>
    a.expires_at.localeCompare(b.expires_at),
  )
}

/** Lists each port's access policy, unauthenticated ports first. */
export function portsOf(limits: LimitsDocument): OnNodes<Port>[] {
  return onNodes(limits, ({ ports = [] }) => ports).toSorted(
    (a, b) => Number(b.open) - Number(a.open),
  )
}

export function bansOf(limits: LimitsDocument): OnNodes<Ban>[] {
  return onNodes(limits, ({ bans }) => bans)
}

export function keySetsOf(
  limits: LimitsDocument,
): OnNodes<NodeLimitsDocument['key_sets'][number]>[] {
  return onNodes(limits, ({ key_sets: sets }) => sets)
}

/** Sums the auth rejections on all nodes since they started, most frequent first. */
export function refusalsOf({ nodes }: LimitsDocument): Total[] {
  return totalsOf(
    nodes.flatMap(({ refusals }) =>
      refusals.map(({ port, reason, total }) => [`${reason} (${port} port)`, total] as const),
    ),
  )
}

export function exceededLimitsOf({ nodes }: LimitsDocument): Total[] {
  return totalsOf(
    nodes.flatMap(({ exceeded }) => exceeded.map(({ limit, total }) => [limit, total] as const)),
  )
}

function totalsOf(counts: readonly (readonly [name: string, count: number])[]): Total[] {
  const totals = new Map<string, number>()
  for (const [name, count] of counts) totals.set(name, (totals.get(name) ?? 0) + count)
  return [...totals]
    .map(([name, total]) => ({ name, total }))
    .filter(({ total }) => total > 0)
    .toSorted((a, b) => b.total - a.total)
}

function onNodes<Fact extends object>(
  { nodes }: LimitsDocument,
  read: (node: NodeLimitsDocument) => readonly Fact[],
): OnNodes<Fact>[] {
  const found = new Map<string, OnNodes<Fact>>()
  for (const node of nodes) {
    for (const fact of read(node)) {
      const key = JSON.stringify(fact)
      const ids = [...(found.get(key)?.nodes ?? []), node.node_id]
      found.set(key, { ...fact, nodes: ids.toSorted(compareNaturally) })
    }
  }
  return [...found.values()]
}
