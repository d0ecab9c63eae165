import { sanitizeUpdateStatus } from '#core/protocol/update-status.ts'
import type { UpdateStatus } from '#core/protocol/updates.ts'
import { shapeValidator } from '#std/shape.ts'
import { defineRecordKind } from '../../../state/records/record-kind.ts'
import type { AgentName } from '../agent-record.ts'

/** When an agent was last seen, and what its tunnels announced at that time. */
export interface LastSeen {
  /**
   * The last-seen time. For an offline agent, this is when its last tunnel closed. For an online
   * agent, a change feed reports when the newest tunnel opened, and a stored record holds the time
   * of the save.
   */
  readonly atMs: number
  readonly version: string
  readonly platform: string
  /** The IP address. The port is omitted because it differs for each tunnel. */
  readonly address: string
  /**
   * One string per listener: the endpoint, followed by one line per label, as in `shop⏎region=eu`.
   * Labels are stored per listener, because several programs on one host share a name but may have
   * different labels.
   */
  readonly listeners: readonly string[]
  /** Set if the agent has automatic updates. */
  readonly update?: UpdateStatus | undefined
}

type Labels = Readonly<Record<string, string>>

const LISTENERS_MAX = 100
const LISTENERS_BYTES_MAX = 24 * 1024

/**
 * Tunnels that close within this time window are merged into one last-seen entry. An offline agent
 * is therefore listed with all the endpoints that it served, not just the endpoint of its last
 * tunnel.
 */
export const MERGE_WINDOW_MS = 60_000

const parseShape = shapeValidator({
  atMs: 'integer',
  version: 'text',
  platform: 'text',
  address: 'text',
  listeners: 'list',
})

/**
 * When each enrolled agent was last seen, keyed by `agentKey`. It is a separate record so that its
 * frequent writes can never overwrite an approval or a removal in the agent record.
 */
export const LAST_SEEN = defineRecordKind<LastSeen>({
  name: 'agent-sighting',
  isTransient: true,
  parse: (value) => {
    const lastSeen = parseShape(value)
    if (!lastSeen?.listeners.every((text) => typeof text === 'string')) return undefined
    if (!('update' in lastSeen)) return lastSeen as LastSeen
    return { ...(lastSeen as LastSeen), update: sanitizeUpdateStatus(lastSeen.update) }
  },
  budget: 200_000,
})

/**
 * Identifies an agent in the agent list. A non-enrolled agent can announce any name, even that of
 * an enrolled agent, so `isEnrolled` is part of the identity.
 */
interface AgentIdentity extends AgentName {
  readonly isEnrolled: boolean
}

/**
 * Returns an agent's unique ID in the agent list. IDs sort by agent name. The name and tenant ID
 * must not contain control characters.
 */
export function toAgentDirectoryId({ name, tenantId, isEnrolled }: AgentIdentity): string {
  return [name, tenantId, isEnrolled ? 'enrolled' : 'other'].join('\n')
}

export function splitAgentDirectoryId(id: string): AgentIdentity {
  const [name = '', tenantId = '', kind] = id.split('\n')
  return { name, tenantId, isEnrolled: kind === 'enrolled' }
}

/**
 * Returns the more recent of two last-seen entries. If they are at most `withinMs` apart, their
 * listeners are merged, and an update status is kept with its version: the other entry may come
 * from another program on the same host.
 */
export function mergeLastSeen(
  current: LastSeen | undefined,
  incoming: LastSeen,
  withinMs: number,
): LastSeen {
  if (current === undefined) return incoming
  const [earlierSeen, laterSeen] =
    current.atMs > incoming.atMs ? [incoming, current] : [current, incoming]
  const hasNoExtraListeners = earlierSeen.listeners.every((listener) =>
    laterSeen.listeners.includes(listener),
  )
  const { update, version } = earlierSeen
  const inheritsUpdate = update !== undefined && laterSeen.update === undefined
  if (laterSeen.atMs - earlierSeen.atMs > withinMs) return laterSeen
  if (hasNoExtraListeners && !inheritsUpdate) return laterSeen
  return {
    ...laterSeen,
    ...(inheritsUpdate && { update, version }),
    listeners: normalizeListeners([...earlierSeen.listeners, ...laterSeen.listeners]),
  }
}

/** Sorts and deduplicates listeners, and truncates the list to fit in a record. */
export function normalizeListeners(listeners: Iterable<string>): string[] {
  let bytes = 0
  const sortedListeners = [...new Set(listeners)].sort().slice(0, LISTENERS_MAX)
  return sortedListeners.filter(
    (listener) => (bytes += Buffer.byteLength(listener)) < LISTENERS_BYTES_MAX,
  )
}

export function encodeListener(endpointId: string, labels: Labels): string {
  return [endpointId, ...formatLabels(labels)].join('\n')
}

export function getListenerEndpoint(listener: string): string {
  const end = listener.indexOf('\n')
  return end === -1 ? listener : listener.slice(0, end)
}

export function getListenerLabels(listener: string): string[] {
  return listener.split('\n').slice(1)
}

/** Formats labels the way users write and search for them: `region=eu`. */
export function formatLabels(labels: Labels): string[] {
  return Object.entries(labels).map(([key, value]) => `${key}=${value}`)
}

/**
 * Returns the leading items whose JSON fits in `bytesMax`. Always includes the first item, whatever
 * its size.
 */
export function takeUpToByteLimit<Item>(items: Iterable<Item>, bytesMax: number): Item[] {
  const fittingItems: Item[] = []
  let bytes = 0
  for (const item of items) {
    bytes += Buffer.byteLength(JSON.stringify(item))
    if (bytes > bytesMax && fittingItems.length > 0) break
    fittingItems.push(item)
  }
  return fittingItems
}
