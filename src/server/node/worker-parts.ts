import type { Logger } from '../../log/logger.ts'
import { MembershipEvents } from '../membership/membership-events.ts'
import type { Announcer } from '../membership/membership.ts'
import type { ServerConfig } from '../settings.ts'
import { WorkerAnnouncer } from '../workers/worker-announcer.ts'
import type { KeyChange } from '../workers/worker-messages.ts'
import { Features } from './features.ts'
import type { NodeProcesses } from './foundation.ts'
import { NodeTraffic } from './node-traffic.ts'
import { ProcessParts } from './process-parts.ts'

/** A worker's ways to the primary process. */
export interface PrimaryLinks extends NodeProcesses {
  readonly keysChanged: (changes: readonly KeyChange[]) => void
}

/** The parts of a worker. Membership and the admin port are in the primary process. */
export class WorkerParts extends ProcessParts {
  readonly announcer: Announcer
  readonly features: Features = new Features(this, undefined)
  readonly traffic: NodeTraffic = new NodeTraffic(this)
  /** Feeds the routing table with what the primary process hears of other nodes. */
  readonly peerEvents: MembershipEvents

  constructor(config: ServerConfig, logger: Logger, primary: PrimaryLinks) {
    super(config, logger, primary)
    this.announcer = new WorkerAnnouncer(this.table, primary.keysChanged)
    // The primary process logs the same.
    const gossip = logger.child('gossip')
    const debug: Logger['debug'] = (...line) => gossip.debug(...line)
    this.peerEvents = new MembershipEvents({ ...this.peerHandlers, logger: { info: debug, debug } })
  }
}
