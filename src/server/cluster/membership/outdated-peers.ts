import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { isOutdated } from '#core/routing-table/node.ts'
import type { Logger } from '#io/log/logger.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import type { PeerEvent } from './membership-events.ts'

const REMEDY = 'upgrade it to 1.2.3 first, or stop it'

interface OutdatedPeersOptions {
  readonly table: Pick<ClusterTable, 'node'>
  readonly logger: Pick<Logger, 'error'>
  /** Applies an event to the routing tables of all of this node's processes. */
  readonly apply: (event: PeerEvent) => void
}

/**
 * Keeps peers that run a release before 1.2.0 out of the routing table, which excludes them from
 * relays, RPCs and voting. Gossip still tracks them, so an upgraded process with the same ID joins
 * as usual.
 */
export class OutdatedPeers {
  private readonly options: OutdatedPeersOptions
  /** Maps the ID of each outdated peer to whether it is running. */
  private readonly peers = new Map<string, boolean>()

  constructor(options: OutdatedPeersOptions) {
    this.options = options
  }

  /** Applies a gossip event, unless it is about an outdated peer. */
  filter(event: PeerEvent): void {
    const { table, logger, apply } = this.options
    const { id, type } = event
    if (this.peers.has(id)) {
      if (type === 'expired') this.peers.delete(id)
      else if (type !== 'upserted' && type !== 'deleted') this.peers.set(id, type === 'reachable')
      return
    }
    apply(event)
    const node = table.node(id)
    if (node === undefined || !isOutdated(node)) return
    this.peers.set(id, node.status === 'reachable')
    logger.error('refusing a node that runs a version older than 1.2.0', {
      'node-id': id,
      remedy: REMEDY,
    })
    apply({ type: 'expired', id })
  }

  /** Returns why a peer is refused and what to do about it, or undefined if it is not refused. */
  getRefusal(id: string): string | undefined {
    return this.peers.has(id) ? `${describePeer(id)}; ${REMEDY}` : undefined
  }

  /** Returns the refusal of any outdated peer that is running. */
  findRefusal(): string | undefined {
    const [id] = this.runningIds
    return id === undefined ? undefined : this.getRefusal(id)
  }

  getProblems(): ProblemDetails[] {
    return this.runningIds.map((id) => ({
      code: 'node-too-old',
      subject: id,
      text: `${describePeer(id)}, so it is excluded from the cluster`,
      remedy: REMEDY,
    }))
  }

  private get runningIds(): string[] {
    return [...this.peers].flatMap(([id, isRunning]) => (isRunning ? id : []))
  }
}

function describePeer(id: string): string {
  return `node ${id} runs a version older than 1.2.0`
}
