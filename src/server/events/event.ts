import { shaped } from '../../std/shape.ts'

/**
 * Every type of event with its meaning. The name of a type never changes its meaning: receivers of
 * webhooks depend on it.
 */
export const EVENT_TYPES = {
  'node.joined': 'A node joined the cluster.',
  'node.unreachable': 'A node does not answer the others: it crashed, or the network is cut.',
  'node.returned': 'A node that was unreachable answers again, or takes tunnels again.',
  'node.draining': 'A node was told to stop, and sends its agents to other nodes.',
  'node.uninformed': 'A node began to serve without the records of the cluster.',
  'node.left': 'A node stopped in order.',
  'problem.raised': 'A node has a problem that an operator has to mend.',
  'problem.cleared': 'A problem of a node is over.',
  'endpoint.online': 'An endpoint has an agent: requests for it are served.',
  'endpoint.offline': 'An endpoint has had no agent on any node for `events.settle`.',
  'tunnel.connected': 'An agent or SDK program opened a tunnel to a node.',
  'tunnel.disconnected': 'An agent or SDK program lost or closed its tunnel to a node.',
  'agent.enrolled': 'An agent enrolled with a join key. It may wait for approval.',
  'agent.reenrolled': 'A re-imaged device took the name of an enrolled agent, with a new key pair.',
  'agent.waiting': 'A re-imaged or forgotten agent began to wait for approval.',
  'agent.duplicated': 'The identity of an enrolled agent is in use on several machines.',
  'port.opened': 'An operator opened a TCP port for an endpoint.',
  'port.closed': 'A TCP port of an endpoint ended: by an operator, its time or its tenant.',
  'certificate.expiring':
    'The certificate of a port or of a host name expires within 14 days, 7 days or a day.',
  'certificate.issued': 'A host name got an automatic certificate: its first one, or a renewal.',
  'certificate.failed': 'An order of an automatic certificate failed, and will be repeated.',
  'config.reloaded': 'A node took over a changed configuration.',
  'config.rejected': 'A node keeps its configuration, because the changed one has mistakes.',
  'limit.exceeded': 'A node refused or ended something because of a limit.',
  'token.revoked': 'A token was revoked.',
} as const satisfies Readonly<Record<string, string>>

export type EventType = keyof typeof EVENT_TYPES

/** The facts of an event beside its subject; written as JSON. */
export type EventData = Readonly<Record<string, unknown>>

/** A change that operators want to hear of. */
export interface PikoEvent {
  /** Identifies the change. A receiver that gets an event twice recognises it by this id. */
  readonly id: string
  readonly type: EventType
  /** When it happened, in milliseconds since 1970. */
  readonly timeMs: number
  /**
   * The thing that changed: the id of a node or an endpoint (also of tunnels), a port, a host name,
   * a limit or a token. Events of one subject are delivered in order.
   */
  readonly subject: string
  /** '' outside of tenants. */
  readonly tenantId: string
  /** The node that reports the event. */
  readonly nodeId: string
  /** Grows with each event of that node, about a thousand times `timeMs`. Missing in 0.2.0. */
  readonly serial?: number | undefined
  readonly data: EventData
}

/** An event as its source reports it. */
export interface NewEvent {
  readonly type: EventType
  readonly subject: string
  readonly tenantId?: string
  readonly data?: EventData
  /** Given by sources that other nodes share, so that all of them report the event under one id. */
  readonly id?: string
}

/** An event as the API and webhooks show it. */
export interface EventDocument {
  readonly id: string
  readonly type: EventType
  /** RFC 3339. */
  readonly timestamp: string
  readonly subject: string
  /** '' outside of tenants. */
  readonly tenant_id: string
  readonly node_id: string
  readonly data: EventData
}

/** Orders the events of one node, also within a millisecond and when its clock is set back. */
export function serialOf({ serial, timeMs }: Pick<PikoEvent, 'serial' | 'timeMs'>): number {
  return serial ?? timeMs * 1_000
}

export function documentOf(event: PikoEvent): EventDocument {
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

const parseShape = shaped({
  id: 'text',
  type: 'text',
  timeMs: 'integer',
  subject: 'text',
  tenantId: 'text',
  nodeId: 'text',
  serial: 'integer?',
  data: 'object',
})

/** An event as another node sent it; undefined if malformed or of a type that this build lacks. */
export function parseEvent(value: unknown): PikoEvent | undefined {
  const event = parseShape(value)
  return event && Object.hasOwn(EVENT_TYPES, event.type) ? (event as PikoEvent) : undefined
}
