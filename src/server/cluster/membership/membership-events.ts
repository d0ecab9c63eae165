import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { parseCount, parseNodeKey } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Logger } from '#io/log/logger.ts'
import { unreachable } from '#std/assert.ts'

/**
 * The gossip events (core/gossip/events.ts) about peers, reduced to the fields that the routing
 * table needs. Membership handles the events about the local node.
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
  readonly onEndpointAvailable: (routeKey: RouteKey) => void
  /** Called when listeners on a peer have claimed or released a hostname. */
  readonly onHostClaimChanged: (host: string) => void
  /** Called when a peer has opened its ports or is reachable again. */
  readonly onPeerReady: () => void
  /** Called when requests can no longer be relayed to a peer. */
  readonly onPeerGone: (nodeId: string) => void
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
    const { table, logger, onPeerReady, onPeerGone } = this.options
    if (event.type !== 'upserted' && event.type !== 'deleted') {
      logger.info(`node ${event.type}`, { 'node-id': event.id })
    }
    switch (event.type) {
      case 'joined':
        return table.addNode(event.id, event.address, nowMs)
      case 'reachable':
        table.markReachable(event.id)
        return onPeerReady()
      case 'unreachable':
        table.markUnreachable(event.id, nowMs)
        return onPeerGone(event.id)
      case 'left':
        // Do not call `onPeerGone`: a node that has left still finishes the requests already
        // relayed to it.
        return table.markLeft(event.id, nowMs)
      case 'expired':
        table.removeNode(event.id, nowMs)
        return onPeerGone(event.id)
      case 'upserted':
        table.upsertKey(event.id, event.key, event.value, nowMs)
        return this.notify(event)
      case 'deleted':
        table.deleteKey(event.id, event.key, nowMs)
        return this.notify({ id: event.id, key: event.key, value: '' })
      default:
        return unreachable(event)
    }
  }

  /** Logs a changed key and invokes the matching callback. */
  private notify({ id, key, value }: KeyChange): void {
    const { logger, onEndpointAvailable, onPeerReady, onHostClaimChanged } = this.options
    const parsedKey = parseNodeKey(key)
    if (parsedKey.kind === 'listener') {
      const { routeKey, listenerId } = parsedKey
      const logFields = { 'node-id': id, 'endpoint-id': routeKey, 'listener-id': listenerId }
      return logger.debug('listener changed', { ...logFields, traits: value || 'gone' })
    }
    if (parsedKey.kind !== 'endpoint') {
      const isAddressKey = parsedKey.kind === 'proxy-address' || parsedKey.kind === 'admin-address'
      const message = isAddressKey ? 'node advertised an address' : 'node metadata changed'
      logger.debug(message, { 'node-id': id, key, value })
      if (parsedKey.kind === 'proxy-address') onPeerReady()
      if (parsedKey.kind === 'host') onHostClaimChanged(parsedKey.host)
      if (parsedKey.kind === 'leaving') logger.info('node is leaving', { 'node-id': id })
      return
    }
    const logFields = {
      'node-id': id,
      'endpoint-id': parsedKey.routeKey,
      upstreams: parseCount(value),
    }
    logger.debug('endpoint changed', logFields)
    if (logFields.upstreams > 0) onEndpointAvailable(parsedKey.routeKey)
  }
}
