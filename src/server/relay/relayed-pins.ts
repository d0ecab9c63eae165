import { endPin, keepsClientsApart } from '../upstreams/connection-pin.ts'
import type { LocalUpstream } from '../upstreams/upstream.ts'
import type { RelayedPin } from './preamble.ts'

/** Client connections of other nodes that are remembered for a tunnel. */
const PER_TUNNEL_MAX = 4_096

/** The tunnels of this node that the logins of other nodes' client connections went to. */
export class RelayedPins {
  /** The ids of client connections, the oldest first. Forgotten with the tunnel. */
  private readonly byTunnel = new WeakMap<LocalUpstream, Set<string>>()

  /** Whether a tunnel may get a request of the login. */
  fitFor({ step, connectionId }: RelayedPin): (upstream: LocalUpstream) => boolean {
    if (step === 'first' || step === 'single') return ({ agent }) => keepsClientsApart(agent)
    return (upstream) => this.byTunnel.get(upstream)?.has(connectionId) === true
  }

  /** A request of the login was sent on the tunnel. */
  began(upstream: LocalUpstream, connectionId: string): void {
    const ids = this.byTunnel.get(upstream) ?? new Set()
    this.byTunnel.set(upstream, ids.add(connectionId))
    if (ids.size <= PER_TUNNEL_MAX) return
    for (const oldest of ids) return void ids.delete(oldest)
  }

  /** The client connection has ended. */
  ended(upstream: LocalUpstream, connectionId: string): void {
    this.byTunnel.get(upstream)?.delete(connectionId)
    if (upstream.agent.features.has('connection-id')) endPin(upstream, connectionId)
  }
}
