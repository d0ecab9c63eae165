import type { ClusterTable, ClusterTableWatcher } from '#core/routing-table/cluster-table.ts'
import { getReportedStatus, type ClusterNode } from '#core/routing-table/node.ts'
import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import type { Calls } from '../../cluster/rpc/call.ts'
import type { NodeOrder } from '../../cluster/rpc/node-order.ts'
import { listHandler, readList, defineListCall } from '../../cluster/rpc/peer-pages.ts'
import { deriveEventId, type EventBus } from '../../base/events/event-bus.ts'
import type { NewEvent, PikoEvent } from '../../base/events/event.ts'
import { toRouteKey, splitRouteKey } from '../../base/tenants/route-key.ts'
import {
  ClusterChanges,
  OFFLINE_ENDPOINTS_MAX,
  type Change,
  type LastEvent,
  type Subject,
  type SubjectState,
} from './cluster-changes.ts'
import type { EventLog } from './event-log.ts'

/** How often to check whether a pending state change is due to be emitted as an event. */
const CHECK_INTERVAL_MS = 500

/**
 * Synced events that precede this node's start by more than this are history. They say less about
 * an endpoint than the last events that the node has fetched.
 */
const HISTORY_AGE_MS = 60_000

/** The last endpoint events that a node must remember across a restart. */
export interface SavedEvents {
  /** Those of the online endpoints, which must not be emitted again. */
  readonly online: readonly LastEvent[]
  /** Those that it emitted while a peer was absent. They may be false, and unknown to its peers. */
  readonly unshared: readonly LastEvent[]
}

export interface ClusterEventsOptions {
  readonly table: ClusterTable
  readonly bus: EventBus
  readonly log: EventLog
  readonly calls: Calls
  readonly nodeOrder: NodeOrder
  readonly isIsolated: () => boolean
  /** Whether there is a peer whose most recent events this node has not fetched yet. */
  readonly hasUnsyncedPeer: () => boolean
  /** Whether a node may be running that this node cannot reach. */
  readonly hasAbsentPeer: () => boolean
  /**
   * The debounce period: how long an endpoint must have no upstreams before `endpoint.offline` is
   * emitted.
   */
  readonly settleMs: number
}

/** Watches the routing table and emits an event whenever a node or an endpoint changes state. */
export class ClusterEvents implements ClusterTableWatcher {
  readonly handler = listHandler(LAST_EVENTS_CALL, () =>
    this.changes.isStarted ? this.changes.getLastEvents() : undefined,
  )
  private readonly options: ClusterEventsOptions
  private readonly changes: ClusterChanges
  /**
   * The IDs of the events loaded from disk. They may be stale, so events from a running peer take
   * precedence.
   */
  private savedIds: ReadonlySet<string> = new Set()
  /** `SavedEvents.unshared` by endpoint. */
  private readonly unsharedEvents = new BoundedMap<string, LastEvent>(OFFLINE_ENDPOINTS_MAX)
  /** Whether `unsharedEvents` has events from disk that a peer may never have received. */
  private needsReview = false
  private isStopped = false
  private readonly startedMs = Date.now()
  private readonly timer: NodeJS.Timeout

  constructor(options: ClusterEventsOptions) {
    this.options = options
    const { table, bus, log, nodeOrder, isIsolated, settleMs } = options
    this.changes = new ClusterChanges({
      settleMs,
      getRank: () => (this.isStopped || isIsolated() ? undefined : nodeOrder.rank),
      hasUnsyncedPeer: options.hasUnsyncedPeer,
      getEpoch: (subject) => getEpoch(subject, nodeOrder),
      emit: (change) => this.emit(change),
    })
    this.timer = setInterval(() => this.tick(), CHECK_INTERVAL_MS).unref()
    table.watch(this)
    bus.subscribe((event) => {
      const peerEvent = event.nodeId === bus.nodeId ? undefined : toLastEvent(event)
      if (peerEvent?.kind === 'node') this.changes.recordPeerEvent(peerEvent, performance.now())
    })
    log.subscribe((events, isSynced) => this.recordEndpointEvents(events, isSynced))
  }

  /**
   * Fetches the last event of each node and endpoint from the peers, then starts emitting events.
   * Uses the events saved on disk if the peers have none.
   */
  async start({ online: savedEvents, unshared }: SavedEvents): Promise<void> {
    const { table, nodeOrder, calls } = this.options
    const lastEvents = await fetchLastEvents({
      calls,
      getPeerIds: () => nodeOrder.peers(),
      hasLivePeers: () => table.activeNodeCount > 1,
      isOldest: () => nodeOrder.rank === 0,
    })
    const isFirstNode = lastEvents?.length === 0
    if (isFirstNode) this.savedIds = new Set(savedEvents.map(({ id }) => id))
    for (const event of unshared) this.unsharedEvents.set(event.name, event)
    this.needsReview = unshared.length > 0
    this.changes.start(isFirstNode ? savedEvents : lastEvents, performance.now())
  }

  /**
   * Syncs the last event of each endpoint from a peer, to fill in what this node missed at startup.
   */
  async syncFromPeer(nodeId: string): Promise<void> {
    const lastEvents = (await readList(this.options.calls, nodeId, LAST_EVENTS_CALL)) ?? []
    const endpointEvents = (lastEvents as readonly LastEvent[]).filter(
      ({ kind }) => kind === 'endpoint',
    )
    this.changes.mergeLastEvents(endpointEvents, performance.now(), this.savedIds)
  }

  /** Returns the events to save, or undefined if this node has not started emitting events. */
  getSavedEvents(): SavedEvents | undefined {
    if (!this.changes.isStarted) return undefined
    const online = [...this.changes.getLastEvents()].filter(
      ({ type }) => type === 'endpoint.online',
    )
    return { online, unshared: [...this.unsharedEvents.values()] }
  }

  /**
   * Stops emitting events. An event that followed the webhook queues' final save would count as
   * reported, but never be delivered. A peer or the next process reports the change instead.
   */
  stop(): void {
    this.isStopped = true
    clearInterval(this.timer)
  }

  nodeChanged(node: ClusterNode): void {
    const state = getNodeState(node)
    if (state !== undefined) this.setState({ kind: 'node', name: node.id }, state)
  }

  nodeRemoved(id: string): void {
    this.changes.evict({ kind: 'node', name: id })
  }

  endpointChanged(routeKey: RouteKey, isServed: boolean): void {
    this.setState({ kind: 'endpoint', name: routeKey }, isServed ? 'online' : 'offline')
  }

  private emit({ kind, name, type, last }: Change): string {
    const { bus, log, hasAbsentPeer } = this.options
    let derivedId = deriveEventId(type, kind, name, last)
    // If `last` arrived after its own correction, that correction's ID is taken.
    if (kind === 'endpoint') while (log.has(derivedId)) derivedId = deriveEventId(derivedId)
    const { id } = bus.emit({
      type,
      ...toEventSubject({ kind, name }),
      ...(last !== '' && { id: derivedId }),
    })
    if (kind === 'node') return id
    if (hasAbsentPeer()) this.unsharedEvents.set(name, { kind, name, type, id })
    else this.unsharedEvents.delete(name)
    return id
  }

  /**
   * Takes each endpoint's last event from the log, as a stream does. An event that is false, or
   * that a sync brings out of order, then differs from the endpoint's state and gets corrected.
   */
  private recordEndpointEvents(events: readonly PikoEvent[], isSynced: boolean): void {
    const isNews = ({ nodeId, timeMs }: PikoEvent): boolean =>
      isSynced ? timeMs >= this.startedMs - HISTORY_AGE_MS : nodeId !== this.options.bus.nodeId
    const lastEvents = new Map<string, LastEvent>()
    for (const event of events.filter(isNews).map(toLastEvent)) {
      if (event?.kind === 'endpoint') lastEvents.set(event.name, event)
    }
    for (const event of lastEvents.values()) {
      if (!this.needsReview) this.unsharedEvents.delete(event.name)
      this.changes.recordPeerEvent(event, performance.now())
    }
  }

  private tick(): void {
    const { nodeOrder, hasUnsyncedPeer } = this.options
    if (this.needsReview && nodeOrder.peers().length > 0 && !hasUnsyncedPeer())
      this.reviewUnsharedEvents()
    this.changes.tick(performance.now())
  }

  /** Restores the events of the previous process that no peer received, but a webhook may have. */
  private reviewUnsharedEvents(): void {
    this.needsReview = false
    for (const event of this.unsharedEvents.values()) {
      if (this.options.log.has(event.id)) this.unsharedEvents.delete(event.name)
      else this.changes.recordPeerEvent(event, performance.now())
    }
  }

  private setState(subject: Subject, state: SubjectState): void {
    this.changes.setState(subject, state, performance.now())
  }
}

/** Returns a node's ID and start time: the subject's if it is a node, or else the oldest node's. */
function getEpoch({ kind, name }: Subject, nodeOrder: NodeOrder): string | undefined {
  const nodeId = kind === 'node' ? name : nodeOrder.coordinatorId
  const startedMs = nodeOrder.getStartedMs(nodeId)
  return startedMs === undefined ? undefined : `${nodeId} ${startedMs}`
}

/** Returns a node's state, or undefined if it has not opened its ports yet. */
function getNodeState(node: ClusterNode): SubjectState | undefined {
  const { isLeaving, proxyAddress } = node
  const status = getReportedStatus(node)
  if (status !== 'reachable') return status
  if (isLeaving) return 'draining'
  return proxyAddress === '' ? undefined : 'up'
}

function toEventSubject({ kind, name }: Subject): Pick<NewEvent, 'subject' | 'tenantId'> {
  if (kind === 'node') return { subject: name }
  const { tenantId, endpointId } = splitRouteKey(asRouteKey(name))
  return { subject: endpointId, tenantId }
}

/**
 * Converts a node or endpoint state change event to a LastEvent. Returns undefined for other
 * events.
 */
function toLastEvent({ type, id, subject, tenantId }: PikoEvent): LastEvent | undefined {
  if (type === 'node.uninformed') return undefined
  if (type.startsWith('node.')) return { kind: 'node', name: subject, type, id }
  if (!type.startsWith('endpoint.')) return undefined
  return { kind: 'endpoint', name: toRouteKey(tenantId, subject), type, id }
}

/**
 * RPC that fetches the last event of each node and endpoint. A node that is still starting returns
 * no list.
 */
export const LAST_EVENTS_CALL = defineListCall('event-reports')

const RETRY_INTERVAL_MS = 500

/**
 * How long a starting node retries fetching the last events from its peers before it proceeds
 * without them.
 */
const FETCH_TIMEOUT_MS = 10_000

interface FetchLastEventsOptions {
  readonly calls: Calls
  /** Returns the IDs of the live peers that accept RPCs, oldest first. */
  readonly getPeerIds: () => readonly string[]
  /** Whether any other node is alive. */
  readonly hasLivePeers: () => boolean
  /** Whether this node is the oldest. */
  readonly isOldest: () => boolean
}

/**
 * Fetches the last event of each node and endpoint from a peer. Without those events, a starting
 * node would report every online endpoint a second time.
 *
 *     situation                                        result
 *     no peers, or all starting and this node oldest   []: emit events for the current state
 *     a running peer responds                          that peer's last events
 *     no peer responds                                 undefined: emit only for future changes
 */
export async function fetchLastEvents(
  options: FetchLastEventsOptions,
): Promise<readonly LastEvent[] | undefined> {
  const { calls, getPeerIds, hasLivePeers, isOldest } = options
  for (const deadlineMs = performance.now() + FETCH_TIMEOUT_MS; performance.now() < deadlineMs;) {
    if (!hasLivePeers()) return []
    let areAllStarting = true
    for (const nodeId of getPeerIds()) {
      const lastEvents = await readList(calls, nodeId, LAST_EVENTS_CALL).catch(() => null)
      if (lastEvents !== undefined && lastEvents !== null) return lastEvents as readonly LastEvent[]
      areAllStarting &&= lastEvents === undefined
    }
    if (areAllStarting && getPeerIds().length > 0 && isOldest()) return []
    await new Promise<void>((resolve) => void setTimeout(resolve, RETRY_INTERVAL_MS).unref())
  }
  return undefined
}
