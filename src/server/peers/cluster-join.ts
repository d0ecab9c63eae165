import type { Logger } from '../../log/logger.ts'
import { describeError, toError } from '../../std/errors.ts'
import { formatHostPort, type HostPort } from '../../std/host-port.ts'
import type { Timers } from '../../net/loop/timers.ts'
import { resolveJoinAddress } from './join-address.ts'
import { JoinWait } from './join-wait.ts'
import { OwnAddresses, type GossipPlace } from './own-addresses.ts'
import { Readiness, type Finding } from './readiness.ts'
import type { ClusterConfig } from './settings.ts'

/** The pause before the next visit of an address where a node answered, and where none did. */
const PENDING_PAUSE_MS = 50
const SILENT_PAUSE_MS = 1_000

export interface ClusterJoinOptions {
  readonly config: Pick<ClusterConfig, 'join' | 'joinTimeoutMs' | 'abortIfJoinFails'>
  readonly needsRecords: boolean
  readonly place: GossipPlace
  /** Asks the nodes at these addresses, which are not this node's own. */
  readonly contact: (addresses: readonly string[], nowMs: number) => void
  /** See NodeVisits. */
  readonly visit: (address: string) => Promise<Finding>
  /** The text of an error while another living node has the id of this one. */
  readonly idTaken: () => string | undefined
  readonly timers: Timers
  readonly logger: Logger
}

/**
 * How a node finds the nodes to join: looks up the join addresses whenever gossip asks for that,
 * and visits them until it has the state of the cluster.
 *
 *     waiting ──▶ done
 *        └──▶ uninformed ──▶ done      it serves already, and goes on visiting
 */
export class ClusterJoin {
  private readonly options: ClusterJoinOptions
  private readonly own: OwnAddresses
  private readonly readiness: Readiness
  /** Addresses with a visit, or with the pause after one. */
  private readonly visiting = new Set<string>()
  private state: 'idle' | 'waiting' | 'uninformed' | 'done' = 'idle'
  private joinWait: JoinWait | undefined

  constructor(options: ClusterJoinOptions) {
    const { config, place, needsRecords: hasRecords } = options
    this.options = options
    this.own = new OwnAddresses(place)
    this.readiness = new Readiness({ ...config, hasRecords }, options.timers.nowMs())
  }

  /** Whether the node began when the time to join was over, and still lacks the state. */
  get isUninformed(): boolean {
    return this.state === 'uninformed'
  }

  /** Whether the node still fetches the state of the cluster. */
  get isVisiting(): boolean {
    return this.state === 'waiting' || this.isUninformed
  }

  /**
   * Resolves when the node may serve; rejects with a JoinError when it has to meet another one and
   * none answered within the time.
   */
  async wait(): Promise<void> {
    const { readiness, options } = this
    this.state = 'waiting'
    this.joinWait = new JoinWait({ ...options, readiness })
    this.review()
    try {
      if ((await this.joinWait.over) === 'uninformed') this.state = 'uninformed'
    } finally {
      if (!this.isUninformed) this.state = 'done'
    }
  }

  /** Another node was met. */
  met(address: string): void {
    if (this.state === 'done') return
    this.readiness.met(address)
    this.review()
  }

  /** What was sent to this address came back to this node. */
  cameBack(address: string): void {
    this.readiness.visited(address, 'own')
    this.review()
  }

  /** The node is stopped. */
  cancel(): void {
    this.state = 'done'
    this.joinWait?.cancel()
  }

  /** Looks up a join address, and contacts the addresses that may lead to other nodes. */
  lookUp(joinAddress: string): void {
    const { place, logger } = this.options
    resolveJoinAddress(joinAddress, place.advertised.port).then(
      (addresses) => this.found(joinAddress, addresses),
      (error: unknown) => {
        logger.debug('join address not resolved', { joinAddress, reason: describeError(error) })
        this.readiness.failed(joinAddress, toError(error), this.options.timers.nowMs())
        this.review()
      },
    )
  }

  private found(joinAddress: string, addresses: readonly HostPort[]): void {
    const { own, readiness } = this
    const nowMs = this.options.timers.nowMs()
    const found = own
      .usable(addresses)
      .map(formatHostPort)
      .map((address) => ({ address, isOwn: own.includes(address) }))
    readiness.found(joinAddress, found, nowMs)
    const others = found.filter(({ isOwn }) => !isOwn).map(({ address }) => address)
    this.options.contact(others, nowMs)
    this.review()
  }

  /** Acts on new facts. */
  private review(): void {
    this.joinWait?.check()
    if (
      this.isUninformed &&
      this.readiness.decide(this.options.timers.nowMs()).kind !== 'uninformed'
    ) {
      this.state = 'done'
      this.options.logger.info('caught up with the cluster')
    }
    if (!this.isVisiting) return
    for (const address of this.readiness.open) {
      if (!this.visiting.has(address)) void this.visit(address)
    }
  }

  private async visit(address: string): Promise<void> {
    this.visiting.add(address)
    const finding = await this.options.visit(address)
    this.readiness.visited(address, finding)
    this.review()
    const again = (): void => {
      this.visiting.delete(address)
      this.review()
    }
    this.options.timers.after(finding === 'silent' ? SILENT_PAUSE_MS : PENDING_PAUSE_MS, again)
  }
}
