import type { NodeDocument } from '../../src/server/features/nodes/cluster-operations.ts'

/**
 * Which nodes see another one differently than the node that responded, in sentences. Right after a
 * node joined or left, nodes disagree for a moment.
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
