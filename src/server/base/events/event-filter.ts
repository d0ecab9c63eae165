import { EVENT_TYPES, type EventType, type PikoEvent } from './event.ts'

const EVENT_TYPE_NAMES = Object.keys(EVENT_TYPES) as [EventType, ...EventType[]]

type Wildcard<Type extends string> = Type extends `${infer Name}.${string}` ? `${Name}.*` : never

/** An event type, or a wildcard for all types with the same prefix, such as `endpoint.*`. */
export type EventPattern = EventType | Wildcard<EventType>

/** All valid event patterns. */
export const EVENT_PATTERNS: readonly [EventPattern, ...EventPattern[]] = [
  ...EVENT_TYPE_NAMES,
  ...new Set(EVENT_TYPE_NAMES.map(toWildcard)),
]

/** Selects events. An empty or omitted list matches everything. */
export interface EventFilter {
  /** Event types and wildcard patterns. */
  readonly events?: readonly string[] | undefined
  readonly tenants?: readonly string[] | undefined
}

export function matchesFilter(
  { type, tenantId }: Pick<PikoEvent, 'type' | 'tenantId'>,
  { events = [], tenants = [] }: EventFilter,
): boolean {
  const matchesType =
    events.length === 0 || events.includes(type) || events.includes(toWildcard(type))
  return matchesType && (tenants.length === 0 || tenants.includes(tenantId))
}

function toWildcard(type: EventType): Wildcard<EventType> {
  return `${type.slice(0, type.indexOf('.'))}.*` as Wildcard<EventType>
}
