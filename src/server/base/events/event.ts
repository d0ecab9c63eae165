import { shapeValidator } from '#std/shape.ts'

/**
 * All event types and their descriptions. The meaning of a type must never change, because webhook
 * receivers depend on it.
 */
export const EVENT_TYPES = {
  'node.joined': 'A node joined the cluster.',
  'node.unreachable':
    'A node stopped responding to its peers, because of a crash or a network partition.',
  'node.returned':
    'An unreachable node is responding again, or a drained node is accepting tunnels again.',
  'node.draining': 'A node is draining, and its agents are reconnecting to other nodes.',
  'node.uninformed':
    'A node started serving traffic before it had synced the shared state from the cluster.',
  'node.left': 'A node shut down gracefully.',
  'problem.raised': "A node has a problem that needs an operator's attention.",
  'problem.cleared': 'A problem on a node was resolved.',
  'endpoint.online': 'An endpoint has a connected agent and is serving requests.',
  'endpoint.offline':
    'An endpoint is offline: none of its agents has been connected for the duration set in ' +
    '`events.settle`.',
  'tunnel.connected': 'An agent or SDK program opened a tunnel to a node.',
  'tunnel.disconnected': 'An agent or SDK program lost or closed its tunnel to a node.',
  'agent.enrolled': 'An agent enrolled with a join key. It may still be pending approval.',
  'agent.reenrolled':
    'A re-imaged device took over the name of an enrolled agent, using a new key pair.',
  'agent.waiting':
    'An agent is pending approval because it was re-imaged or its enrollment record was lost.',
  'agent.duplicated': 'The identity of an enrolled agent is in use on several machines.',
  'update.failed': 'A device failed to install an update, and kept its previous version.',
  'port.opened': 'An operator opened a TCP port for an endpoint.',
  'port.closed':
    "An endpoint's TCP port was closed because an operator closed it, it expired, or its " +
    'tenant was removed.',
  'certificate.expiring':
    'A TLS certificate expires soon. Sent 14 days, 7 days and 1 day before expiry.',
  'certificate.issued': 'An ACME certificate was issued or renewed for a host name.',
  'certificate.failed': 'An order for an ACME certificate failed and will be retried.',
  'config.reloaded': 'A node reloaded its configuration.',
  'config.rejected': 'A node rejected an invalid configuration and kept the previous one.',
  'limit.exceeded':
    'A node rejected a request or closed a connection because a limit was exceeded.',
  'token.revoked': 'A token was revoked.',
  'admin.action': 'An operator made a write through the admin API, the CLI or the dashboard.',
} as const satisfies Readonly<Record<string, string>>

export type EventType = keyof typeof EVENT_TYPES

/** Additional details of an event. Serialized as JSON. */
export type EventData = Readonly<Record<string, unknown>>

/** A state change that operators can be notified of. */
export interface PikoEvent {
  /** Unique id of the state change. Receivers use it to deduplicate events. */
  readonly id: string
  readonly type: EventType
  /** When the event occurred (Unix time in ms). */
  readonly timeMs: number
  /**
   * What changed: a node id, an endpoint id (also used for tunnel events), a port, a host name, a
   * limit or a token. Events with the same subject are delivered in order.
   */
  readonly subject: string
  /** Empty if the event does not belong to a tenant. */
  readonly tenantId: string
  /** The node that emitted the event. */
  readonly nodeId: string
  /** Per-node sequence number, roughly `timeMs` × 1000. A stored event may lack it. */
  readonly serial?: number | undefined
  readonly data: EventData
}

/** The input to `EventBus.emit`. */
export interface NewEvent {
  readonly type: EventType
  readonly subject: string
  readonly tenantId?: string
  readonly data?: EventData
  /**
   * An explicit event id. Set it if several nodes may emit the same event, so that receivers can
   * deduplicate it.
   */
  readonly id?: string
}

/** The JSON form of an event in the API and in webhooks. */
export interface EventDocument {
  readonly id: string
  readonly type: EventType
  /** RFC 3339 timestamp. */
  readonly timestamp: string
  readonly subject: string
  /** Empty if the event does not belong to a tenant. */
  readonly tenant_id: string
  readonly node_id: string
  readonly data: EventData
}

/**
 * Returns a sequence number that orders one node's events, even within the same millisecond or
 * after the clock is set back.
 */
export function getSequenceNumber({
  serial,
  timeMs,
}: Pick<PikoEvent, 'serial' | 'timeMs'>): number {
  return serial ?? timeMs * 1_000
}

export function toEventDocument(event: PikoEvent): EventDocument {
  const { id, type, timeMs, subject, tenantId, nodeId, data } = event
  return {
    id,
    type,
    timestamp: new Date(timeMs).toISOString(),
    subject,
    tenant_id: tenantId,
    node_id: nodeId,
    data,
  }
}

const parseShape = shapeValidator({
  id: 'text',
  type: 'text',
  timeMs: 'integer',
  subject: 'text',
  tenantId: 'text',
  nodeId: 'text',
  serial: 'integer?',
  data: 'object',
})

/**
 * Parses an event received from another node. Returns undefined if it is malformed or has a type
 * unknown to this version.
 */
export function parseEvent(value: unknown): PikoEvent | undefined {
  const event = parseShape(value)
  return event && Object.hasOwn(EVENT_TYPES, event.type) ? (event as PikoEvent) : undefined
}
