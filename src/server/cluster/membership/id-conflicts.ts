import type { MembershipEvent } from '#core/gossip/events.ts'
import type { Logger } from '#io/log/logger.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'

type IdConflictEvent = Extract<MembershipEvent, { readonly type: 'rival' }>

/** The minimum interval between identical ID conflict log lines for one address. */
const LOG_INTERVAL_MS = 60_000
const CONFLICTS_MAX = 64

/** The log level and message for each outcome of an ID conflict. */
const LOG_LINES_BY_OUTCOME = {
  waits: ['error', 'node ID is already in use; waiting for the other node to stop'],
  keeps: ['warn', "another node is using this node's ID; keeping the ID"],
  yields: ['error', 'node id belongs to an older node: leaving'],
} as const satisfies Record<IdConflictEvent['outcome'], readonly ['error' | 'warn', string]>

/** Logs node ID conflicts, and signals when the local node has to give up its ID. */
export class IdConflicts {
  /** Resolves when the local node has left the cluster because an older node has the same ID. */
  readonly displaced: Promise<Error>
  /** The local gossip address, used in messages. Set when gossip starts. */
  localAddress = ''
  private readonly nodeId: string
  private readonly logger: Logger
  private readonly repeatFilter = new RepeatFilter(LOG_INTERVAL_MS, CONFLICTS_MAX)
  private resolveDisplaced = (_error: Error): void => {}

  constructor(nodeId: string, logger: Logger) {
    this.nodeId = nodeId
    this.logger = logger
    this.displaced = new Promise((resolve) => {
      this.resolveDisplaced = resolve
    })
  }

  report({ address, outcome }: IdConflictEvent): void {
    if (this.repeatFilter.isNew(`${outcome} ${address}`, performance.now())) {
      const [level, message] = LOG_LINES_BY_OUTCOME[outcome]
      const { nodeId, localAddress } = this
      this.logger[level](message, { 'node-id': nodeId, address: localAddress, other: address })
    }
    if (outcome === 'yields') this.resolveDisplaced(new Error(this.describe(address)))
  }

  /** Formats the conflict error. `holderAddress` is the other node's address, or '' if unknown. */
  describe(holderAddress: string): string {
    const otherNode = holderAddress === '' ? 'another node' : `the node at ${holderAddress}`
    return (
      `cluster: node id "${this.nodeId}" of this node (${this.localAddress}) belongs to ` +
      `${otherNode}; give each node a unique ID with cluster.node_id or ` +
      'cluster.node_id_prefix'
    )
  }
}
