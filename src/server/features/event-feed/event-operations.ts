import { EVENT_PATTERNS } from '../../base/events/event-filter.ts'
import { EVENT_TYPES, type EventDocument, type EventType } from '../../base/events/event.ts'
import type { EventStream } from '../../admin/api/event-stream.ts'
import { eventOperation, operation } from '../../admin/api/operation.ts'
import {
  integer,
  list,
  mayBeEmpty,
  object,
  optional,
  dictionary,
  text,
  time,
  stringEnum,
} from '../../admin/api/schema.ts'

const EVENT_TYPE_NAMES = Object.keys(EVENT_TYPES) as EventType[]

const event = object('Event', 'A change in the cluster.', {
  id: text('The event ID. It is the same on every node and in webhooks.'),
  type: stringEnum('The event type.', EVENT_TYPE_NAMES),
  timestamp: time('When the event was emitted.'),
  subject: text('The subject of the event: a node ID, an endpoint ID, a port, a limit or a token.'),
  tenant_id: text("The endpoint's tenant; empty if it has none."),
  node_id: text('The node that emitted the event.'),
  data: dictionary('Additional details, which depend on the event type.', { json: {} }),
})

const filterParameters = {
  types: optional(
    mayBeEmpty(
      list(
        'Only events of these types, or of groups such as `endpoint.*`.',
        stringEnum('', EVENT_PATTERNS),
      ),
    ),
  ),
  tenant: optional(mayBeEmpty(text('Only events of this tenant.'))),
  subject: optional(
    mayBeEmpty(text('Only events about this node, endpoint, port, limit or token.')),
  ),
}

/** The filters of an event query. */
export interface EventSearch {
  readonly types?: readonly string[] | undefined
  readonly tenant?: string | undefined
  readonly subject?: string | undefined
}

/** The starting point of an event stream. */
export interface EventStreamStart {
  /** The number of past events to send first. */
  readonly last: number
  /**
   * The cursor of the last event that the client received (`Last-Event-ID`). If set, the stream
   * resumes after that event.
   */
  readonly after: string | undefined
}

export interface EventFeedContext {
  readonly view: {
    /** Returns the most recent matching events, oldest first. */
    recent(search: EventSearch, limit: number): readonly EventDocument[]
    /** The time of the oldest event that the node keeps, or undefined if it has none. */
    readonly since: string | undefined
    /** Streams matching events to the client until the stream closes. */
    follow(
      search: EventSearch,
      start: EventStreamStart,
      stream: EventStream<EventDocument>,
    ): Promise<void>
  }
}

const EVENTS_MAX = 5_000

const followEvents = eventOperation({
  id: 'followEvents',
  method: 'GET',
  path: '/events',
  scope: 'read',
  resource: 'event',
  confinedBy: 'query',
  summary: "Streams the cluster's events as they happen.",
  description:
    'A client that sends `Last-Event-ID`, as browsers do on reconnect, first receives the ' +
    'events after that ID. If it reconnects to a different node, events from the last few ' +
    'seconds may be repeated with the same `id`. A keep-alive comment is sent every 15 s. A ' +
    'client that reads too slowly receives a `slow` event and is disconnected.',
  query: {
    ...filterParameters,
    last: integer('The number of past events to send first, unless `Last-Event-ID` is set.', {
      minimum: 0,
      maximum: EVENTS_MAX,
      default: 0,
    }),
  },
  event,
  stream({ view }: EventFeedContext, { query: { last, ...search } }, stream) {
    void view.follow(search, { last, after: stream.lastEventId }, stream)
    return undefined
  },
})

const listEvents = operation({
  id: 'listEvents',
  method: 'GET',
  path: '/events/recent',
  scope: 'read',
  resource: 'event',
  confinedBy: 'query',
  summary: "Lists the cluster's most recent events.",
  description: 'Each node keeps the last 5,000 events since it started.',
  query: {
    ...filterParameters,
    limit: integer('The maximum number of events to return.', {
      minimum: 1,
      maximum: EVENTS_MAX,
      default: 100,
    }),
  },
  response: object('Events', 'A list of events, oldest first.', {
    events: list('The events.', event),
    since: optional(
      time(
        'The time of the oldest event that the node keeps, of any type. Omitted if it keeps none.',
      ),
    ),
  }),
  respond: ({ view }: EventFeedContext, { query: { limit, ...search } }) => ({
    events: view.recent(search, limit),
    since: view.since,
  }),
})

export const EVENT_OPERATIONS = [followEvents, listEvents] as const
