import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { parseCount, parseNodeKey } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { Logger } from '../../log/logger.ts'
import { unreachable } from '../../std/assert.ts'

/**
 * The gossip events (gossip/events.ts) about peers, reduced to the fields that the routing table
 * needs. Membership handles the events about the local node.
 */
export type PeerEvent =
  | { readonly type: 'joined'; readonly id: string; readonly address: string }
  | { readonly type: 'reachable' | 'unreachable' | 'left' | 'expired'; readonly id: string }
  | { readonly type: 'upserted'; readonly id: string; readonly key: string; readonly value: string }
  | { readonly type: 'deleted'; readonly id: string; readonly key: string }

export interface MembershipEventsOptions {
  readonly table: ClusterTable
  readonly logger: Pick<Logger, 'info' | 'debug'>
  /** Called when an endpoint has gained an upstream on a peer. */
  readonly appeared: (routeKey: RouteKey) => void
  /** Called when listeners on a peer have claimed or released a hostname. */
  readonly hostClaimed: (host: string) => void
  /** Called when a peer has opened its ports or is reachable again. */
  readonly opened: () => void
  /** Called when requests can no longer be relayed to a peer. */
  readonly gone: (nodeId: string) => void
}

/** A changed gossip key and its new value, which is '' if the key was deleted. */
interface KeyChange {
  readonly id: string
  readonly key: string
  readonly value: string
}

/** Applies gossip events to the routing table, then notifies the components that depend on them. */
export class MembershipEvents {
  private readonly options: MembershipEventsOptions

  constructor(options: MembershipEventsOptions) {
    this.options = options
  }

  apply(event: PeerEvent, nowMs: number): void {
    const { table, logger, opened, gone } = this.options
    if (event.type !== 'upserted' && event.type !== 'deleted') {
      logger.info(`node ${event.type}`, { 'node-id': event.id })
    }
    switch (event.type) {
      case 'joined':
        return table.joined(event.id, event.address, nowMs)
      case 'reachable':
        table.reachable(event.id)
        return opened()
      case 'unreachable':
        table.unreachable(event.id, nowMs)
        return gone(event.id)
      case 'left':
        // Do not call `onPeerGone`: a node that has left still finishes the requests already
        // relayed to it.
        return table.left(event.id, nowMs)
      case 'expired':
        table.expired(event.id, nowMs)
        return gone(event.id)
      case 'upserted':
        table.upserted(event.id, event.key, event.value, nowMs)
        return this.notify(event)
      case 'deleted':
        table.deleted(event.id, event.key, nowMs)
        return this.notify({ id: event.id, key: event.key, value: '' })
      default:
        return unreachable(event)
    }
  }

  /** Logs a changed key and invokes the matching callback. */
  private notify({ id, key, value }: KeyChange): void {
    const { logger, appeared, opened, hostClaimed } = this.options
    const parsed = parseNodeKey(key)
    if (parsed.kind === 'listener') {
      const { routeKey, listenerId } = parsed
      const about = { 'node-id': id, 'endpoint-id': routeKey, 'listener-id': listenerId }
      return logger.debug('listener changed', { ...about, traits: value || 'gone' })
    }
    if (parsed.kind !== 'endpoint') {
      const isAddress = parsed.kind === 'proxy-address' || parsed.kind === 'admin-address'
      const message = isAddress ? 'node advertised an address' : 'node metadata changed'
      logger.debug(message, { 'node-id': id, key, value })
      if (parsed.kind === 'proxy-address') opened()
      if (parsed.kind === 'host') hostClaimed(parsed.host)
      if (parsed.kind === 'leaving') logger.info('node is leaving', { 'node-id': id })
      return
    }
    const about = { 'node-id': id, 'endpoint-id': parsed.routeKey, upstreams: parseCount(value) }
    logger.debug('endpoint changed', about)
    if (about.upstreams > 0) appeared(parsed.routeKey)
  }
}
