import type { NodeDocument } from '#server/features/nodes/cluster-operations.ts'

/**
 * Returns a message for each case in which another node sees a peer's status differently than the
 * node serving the dashboard. Brief disagreement is normal right after a node joins or leaves.
 */
export function findNodeStatusMismatches(nodes: readonly NodeDocument[]): string[] {
  const status = new Map(nodes.map((node) => [node.id, node.status]))
  return nodes.flatMap(({ id, report }) =>
    Object.entries(report?.sees ?? {}).flatMap(([peerId, peerStatus]) => {
      const expectedStatus = status.get(peerId)
      if (
        expectedStatus === undefined ||
        expectedStatus === peerStatus ||
        expectedStatus === 'left'
      )
        return []
      return [`${id} sees ${peerId} as ${peerStatus}, but this node sees it as ${expectedStatus}.`]
    }),
  )
}
