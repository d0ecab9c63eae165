import { shaped } from '../../../../std/shape.ts'
import { defineRecordKind } from '../../../records/record-kind.ts'
import type { AgentName } from '../agent-record.ts'

/** What the tunnels of an agent showed of it at one time. */
export interface Sighting {
  /** When it lost its last tunnel; while it has some, when the newest one opened. */
  readonly atMs: number
  readonly version: string
  readonly platform: string
  /** Without the port, which changes with each tunnel. */
  readonly address: string
  /**
   * A line with the endpoint, then one for each label that the listener claims: `shop⏎region=eu`.
   * Programs on one host have one name, but labels of their own.
   */
  readonly listeners: readonly string[]
}

type Labels = Readonly<Record<string, string>>

const LISTENERS_MAX = 100
const LISTENERS_BYTES_MAX = 24 * 1024

/** Tunnels that end within so long have ended together: their endpoints were the agent's last. */
export const TOGETHER_MS = 60_000

const parseShape = shaped({
  atMs: 'integer',
  version: 'text',
  platform: 'text',
  address: 'text',
  listeners: 'list',
})

/**
 * The last sighting of each enrolled agent, under `agentKey`. It is apart from the agent's own
 * record, so that it never undoes an approval or a removal. `atMs` is when it was last seen.
 */
export const SIGHTING = defineRecordKind<Sighting>({
  name: 'agent-sighting',
  parse: (value) => {
    const seen = parseShape(value)
    return seen?.listeners.every((text) => typeof text === 'string')
      ? (seen as Sighting)
      : undefined
  },
  budget: 200_000,
})

/** An agent of the list. One with an ordinary token may claim the name of an enrolled one. */
export interface ListedName extends AgentName {
  readonly isEnrolled: boolean
}

/** Identifies an agent of the list, and sorts by name. No part has a control character. */
export function listedId({ name, tenantId, isEnrolled }: ListedName): string {
  return [name, tenantId, isEnrolled ? 'enrolled' : 'other'].join('\n')
}

export function splitListedId(id: string): ListedName {
  const [name = '', tenantId = '', kind] = id.split('\n')
  return { name, tenantId, isEnrolled: kind === 'enrolled' }
}

/** The later sighting, with the listeners of both unless they are more than `withinMs` apart. */
export function joined(one: Sighting | undefined, other: Sighting, withinMs: number): Sighting {
  if (one === undefined) return other
  const [earlier, later] = one.atMs > other.atMs ? [other, one] : [one, other]
  const addsNone = earlier.listeners.every((listener) => later.listeners.includes(listener))
  if (addsNone || later.atMs - earlier.atMs > withinMs) return later
  return { ...later, listeners: listenerList([...earlier.listeners, ...later.listeners]) }
}

/** Sorted, each once, and as many as a record and a call take. */
export function listenerList(listeners: Iterable<string>): string[] {
  let bytes = 0
  const first = [...new Set(listeners)].sort().slice(0, LISTENERS_MAX)
  return first.filter((listener) => (bytes += Buffer.byteLength(listener)) < LISTENERS_BYTES_MAX)
}

export function listenerText(endpointId: string, labels: Labels): string {
  return [endpointId, ...labelTexts(labels)].join('\n')
}

export function endpointOf(listener: string): string {
  const end = listener.indexOf('\n')
  return end === -1 ? listener : listener.slice(0, end)
}

export function claimedLabels(listener: string): string[] {
  return listener.split('\n').slice(1)
}

/** As people write and search them: `region=eu`. */
export function labelTexts(labels: Labels): string[] {
  return Object.entries(labels).map(([key, value]) => `${key}=${value}`)
}

/** The first items whose JSON fits, and at least one. */
export function fitting<Item>(items: Iterable<Item>, bytesMax: number): Item[] {
  const taken: Item[] = []
  let bytes = 0
  for (const item of items) {
    bytes += Buffer.byteLength(JSON.stringify(item))
    if (bytes > bytesMax && taken.length > 0) break
    taken.push(item)
  }
  return taken
}
