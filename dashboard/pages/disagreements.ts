import type { NodeDocument } from '../../src/server/features/nodes/cluster-operations.ts'

/**
 * Returns a message for each peer status on which another node disagrees with the node that served
 * the request. Brief disagreement is normal right after a node joins or leaves.
 */
export function disagreements(nodes: readonly NodeDocument[]): string[] {
  const status = new Map(nodes.map((node) => [node.id, node.status]))
  return nodes.flatMap(({ id, report }) =>
    Object.entries(report?.sees ?? {}).flatMap(([other, seen]) => {
      const expected = status.get(other)
      if (expected === undefined || expected === seen || expected === 'left') return []
      return [`${id} sees ${other} as ${seen}, but this node sees it as ${expected}.`]
    }),
  )
}
