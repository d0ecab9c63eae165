import { endPin, isolatesClients } from '../../base/upstreams/connection-pin.ts'
import type { LocalUpstream } from '../../base/upstreams/upstream.ts'
import type { RelayedPin } from './preamble.ts'

/** The maximum number of remote client connections tracked per tunnel. */
const PINS_PER_TUNNEL_MAX = 4_096

/**
 * Tracks which local tunnel each relayed client connection is pinned to, for connection-based
 * authentication.
 */
export class RelayedPins {
  /**
   * The pinned client connection IDs per tunnel, oldest first. Entries are garbage-collected with
   * the tunnel.
   */
  private readonly pinsByTunnel = new WeakMap<LocalUpstream, Set<string>>()

  /** Returns a predicate for the tunnels that may receive a request with this pinning state. */
  createFilter({ step, connectionId }: RelayedPin): (upstream: LocalUpstream) => boolean {
    if (step === 'first' || step === 'single')
      return ({ announcement }) => isolatesClients(announcement)
    return (upstream) => this.pinsByTunnel.get(upstream)?.has(connectionId) === true
  }

  /** Pins a client connection to the tunnel that its request was sent on. */
  pin(upstream: LocalUpstream, connectionId: string): void {
    const ids = this.pinsByTunnel.get(upstream) ?? new Set()
    this.pinsByTunnel.set(upstream, ids.add(connectionId))
    if (ids.size <= PINS_PER_TUNNEL_MAX) return
    for (const oldestId of ids) return void ids.delete(oldestId)
  }

  /** Releases the pin of a client connection that has closed. */
  unpin(upstream: LocalUpstream, connectionId: string): void {
    this.pinsByTunnel.get(upstream)?.delete(connectionId)
    if (upstream.announcement.features.has('connection-id')) endPin(upstream, connectionId)
  }
}
