import { createHash } from 'node:crypto'
import type { AgentAnnouncement } from '../../../announcement/agent-announcement.ts'
import type { AgentFeature } from '../../../announcement/features.ts'
import type { Stream, StreamHandler } from '../../../yamux/session.ts'
import type { EndpointRegistry } from '../../upstreams/registry.ts'
import type { LocalUpstream } from '../../upstreams/upstream.ts'

/** The agent joins each stream to a connection of its own, and reads none of its bytes. */
const FEATURES = new Set<AgentFeature>(['confirms-connections', 'connection-per-stream'])

export interface ServiceUpstreamOptions {
  /** The endpoint of the service. */
  readonly id: string
  /** Names the target to the agent (announcement/target-header.ts). */
  readonly header: Uint8Array
  readonly registry: Pick<EndpointRegistry, 'serviceUnreachable'>
}

/** A tunnel of a network as an upstream of one service: each stream begins with its target. */
export class ServiceUpstream implements LocalUpstream {
  readonly confirms = true
  readonly agent: AgentAnnouncement
  /** Differs for each service, so that a target that is down ejects no other. */
  readonly listenerId: string
  readonly remoteAddress: string
  private readonly tunnel: LocalUpstream
  private readonly options: ServiceUpstreamOptions

  constructor(tunnel: LocalUpstream, options: ServiceUpstreamOptions) {
    const hash = createHash('sha256').update(tunnel.listenerId).update(options.id)
    this.listenerId = hash.digest('hex').slice(0, tunnel.listenerId.length)
    this.agent = { ...tunnel.agent, listenerId: this.listenerId, features: FEATURES }
    this.remoteAddress = tunnel.remoteAddress
    this.tunnel = tunnel
    this.options = options
  }

  get canOpen(): boolean {
    return this.tunnel.canOpen
  }

  get streamCount(): number {
    return this.tunnel.streamCount
  }

  open(handler: StreamHandler): Stream | undefined {
    const stream = this.tunnel.open({
      opened: () => handler.opened?.(),
      confirmed: () => handler.confirmed?.(),
      data: (bytes) => handler.data(bytes),
      end: () => handler.end(),
      drain: () => handler.drain(),
      reset: (error) => {
        if (error.code === 'declined') this.options.registry.serviceUnreachable(this)
        handler.reset(error)
      },
    })
    stream?.write(this.options.header)
    return stream
  }

  watchGone(gone: () => void): () => void {
    return this.tunnel.watchGone(gone)
  }
}
