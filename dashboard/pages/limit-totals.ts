import type { LimitsDocument, NodeLimitsDocument } from '#server/features/limits/limit-documents.ts'
import { compareNaturally } from '#std/natural-order.ts'

type Certificate = NodeLimitsDocument['certificates'][number]
type Port = NonNullable<NodeLimitsDocument['ports']>[number]
type Ban = NodeLimitsDocument['bans'][number]

/** An item together with the ids of the nodes that report it. */
export type WithNodes<Item> = Item & { readonly nodes: readonly string[] }

/** A count summed over all nodes. */
export interface NamedTotal {
  readonly name: string
  readonly total: number
}

/** Lists the ports' certificates, soonest expiry first. */
export function listCertificates(limits: LimitsDocument): WithNodes<Certificate>[] {
  return mergeAcrossNodes(limits, ({ certificates }) => certificates).toSorted((a, b) =>
    a.expires_at.localeCompare(b.expires_at),
  )
}

/** Lists each port's access policy, unauthenticated ports first. */
export function listPorts(limits: LimitsDocument): WithNodes<Port>[] {
  return mergeAcrossNodes(limits, ({ ports }) => ports).toSorted(
    (a, b) => Number(b.open) - Number(a.open),
  )
}

export function listBans(limits: LimitsDocument): WithNodes<Ban>[] {
  return mergeAcrossNodes(limits, ({ bans }) => bans)
}

export function listKeySets(
  limits: LimitsDocument,
): WithNodes<NodeLimitsDocument['key_sets'][number]>[] {
  return mergeAcrossNodes(limits, ({ key_sets: keySets }) => keySets)
}

/** Sums the auth rejections on all nodes since they started, most frequent first. */
export function sumRefusals({ nodes }: LimitsDocument): NamedTotal[] {
  return sumByName(
    nodes.flatMap(({ refusals }) =>
      refusals.map(({ port, reason, total }) => [`${reason} (${port} port)`, total] as const),
    ),
  )
}

export function sumExceededLimits({ nodes }: LimitsDocument): NamedTotal[] {
  return sumByName(
    nodes.flatMap(({ exceeded: exceededLimits }) =>
      exceededLimits.map(({ limit, total }) => [limit, total] as const),
    ),
  )
}

function sumByName(counts: readonly (readonly [name: string, count: number])[]): NamedTotal[] {
  const totals = new Map<string, number>()
  for (const [name, count] of counts) totals.set(name, (totals.get(name) ?? 0) + count)
  return [...totals]
    .map(([name, total]) => ({ name, total }))
    .filter(({ total }) => total > 0)
    .toSorted((a, b) => b.total - a.total)
}

function mergeAcrossNodes<Item extends object>(
  { nodes }: LimitsDocument,
  getItems: (node: NodeLimitsDocument) => readonly Item[],
): WithNodes<Item>[] {
  const itemsByKey = new Map<string, WithNodes<Item>>()
  for (const node of nodes) {
    for (const item of getItems(node)) {
      const key = JSON.stringify(item)
      const ids = [...(itemsByKey.get(key)?.nodes ?? []), node.node_id]
      itemsByKey.set(key, { ...item, nodes: ids.toSorted(compareNaturally) })
    }
  }
  return [...itemsByKey.values()]
}
