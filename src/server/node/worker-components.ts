import type { Logger } from '#io/log/logger.ts'
import { MembershipEvents } from '../cluster/membership/membership-events.ts'
import type { Announcer } from '../cluster/membership/membership.ts'
import type { ServerConfig } from '../settings.ts'
import { WorkerAnnouncer } from './workers/worker-announcer.ts'
import type { KeyChange } from './workers/worker-messages.ts'
import { Features } from './features.ts'
import type { NodeProcesses } from './core-services.ts'
import { NodeTraffic } from './node-traffic.ts'
import { ProcessComponents } from './process-components.ts'

/** The callbacks that a worker uses to communicate with the primary process. */
export interface PrimaryCallbacks extends NodeProcesses {
  readonly keysChanged: (changes: readonly KeyChange[]) => void
}

/** The components of a worker process. Membership and the admin port run only in the primary. */
export class WorkerComponents extends ProcessComponents {
  readonly announcer: Announcer
  readonly features: Features = new Features(this, undefined)
  readonly traffic: NodeTraffic = new NodeTraffic(this)
  /** Applies the membership events forwarded by the primary process to the routing table. */
  readonly peerEvents: MembershipEvents

  constructor(config: ServerConfig, logger: Logger, primary: PrimaryCallbacks) {
    super(config, logger, primary)
    this.announcer = new WorkerAnnouncer(this.table, primary.keysChanged)
    // Log at debug level, because the primary process already logs these events.
    const gossipLogger = logger.child('gossip')
    const debug: Logger['debug'] = (...line) => gossipLogger.debug(...line)
    this.peerEvents = new MembershipEvents({ ...this.peerHandlers, logger: { info: debug, debug } })
  }
}
