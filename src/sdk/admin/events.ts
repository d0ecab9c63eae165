import type { IncomingMessage } from 'node:http'
import { setTimeout as wait } from 'node:timers/promises'
import { Backoff, RECONNECT_BACKOFF } from '#std/backoff.ts'
import { BoundedSet } from '#std/bounded-map.ts'
import { createAbortError } from '../connect/connect-target.ts'
import { PikoError } from '../connect/piko-error.ts'
import { toAdminTarget, type AdminOptions } from './admin-options.ts'
import { AdminClient } from './admin-port.ts'
import type { PikoEvent } from './documents.ts'
import { EventParser, type ServerSentEvent } from './event-parser.ts'

/** Selects which events `events` yields. */
export interface EventFilter {
  /** Only events of these types, with `.*` for a group: `['endpoint.*', 'node.unreachable']`. */
  readonly types?: readonly (PikoEvent['type'] | `${string}.*`)[] | undefined
  /** Only events for this tenant. */
  readonly tenantId?: string | undefined
  /** Only events about this node, endpoint, port, limit or token. */
  readonly subject?: string | undefined
}

/** Options for `events`. */
export interface EventOptions extends AdminOptions, EventFilter {
  /**
   * An event ID to resume after. Nodes retain the last 5,000 events. Events from up to ten seconds
   * before this ID may be delivered again.
   */
  readonly after?: string | undefined
  /** How many past events to yield first, if `after` is not set. Default: 0. */
  readonly last?: number | undefined
  /** Called before each retry, when the connection is lost or a node does not respond. */
  readonly onReconnecting?: ((reason: PikoError, retryMs: number) => void) | undefined
}

/** Idle timeout for the event stream. Nodes send data at least every 15 s. */
const IDLE_TIMEOUT_MS = 40_000

/**
 * How many event IDs to keep for deduplication, since a different node may resend recent events
 * after a reconnect. Matches the number of events that each node retains.
 */
const SEEN_IDS_MAX = 5_000

/**
 * Yields cluster events as they happen: endpoints going online or offline, and changes to tunnels,
 * nodes and certificates. Reconnects indefinitely without missing events. Throws a PikoError on an
 * error that is not retryable, or when `signal` is aborted.
 *
 *     for await (const event of events({ types: ['endpoint.*'], token })) {
 *       console.log(event.timestamp, event.type, event.subject)
 *     }
 */
export async function* events(
  options: EventOptions = {},
): AsyncGenerator<PikoEvent, void, undefined> {
  yield* followEvents(new AdminClient(toAdminTarget(options)), options)
}

interface FollowOptions extends Omit<EventOptions, keyof AdminOptions | 'types'> {
  readonly types?: readonly string[] | undefined
}

/** Yields the events from an admin port, reconnecting as needed. */
export async function* followEvents(
  port: AdminClient,
  { types, tenantId, subject, last, after, onReconnecting }: FollowOptions,
): AsyncGenerator<PikoEvent, void, undefined> {
  const query = { types: types?.join(',') || undefined, tenant: tenantId, subject, last }
  const backoff = new Backoff(RECONNECT_BACKOFF, Math.random)
  const seenIds = new BoundedSet<string>(SEEN_IDS_MAX)
  let lastId = after
  for (;;) {
    let reason = new PikoError('connection-lost')
    try {
      const headers = lastId === undefined ? {} : { 'last-event-id': lastId }
      const response = await port.open({ path: 'api/v1/events', query, headers })
      for await (const { id, type, data } of readEventStream(response)) {
        backoff.reset()
        lastId = id ?? lastId
        // `slow` means that the node is closing this connection because the reader fell behind.
        if (data === '' || type === 'slow') continue
        const event = JSON.parse(data) as PikoEvent
        if (!seenIds.add(event.id)) continue
        yield event
      }
    } catch (error) {
      if (error instanceof PikoError) reason = error
      else reason = new PikoError('connection-lost', undefined, { cause: error })
    }
    if (port.signal?.aborted === true) throw createAbortError(port.signal)
    if (!reason.retryable) throw reason
    const retryMs = backoff.nextMs()
    onReconnecting?.(reason, retryMs)
    await wait(retryMs, undefined, { signal: port.signal }).catch(() => {})
  }
}

/** Yields the events in one response. Throws if the response is idle for too long. */
async function* readEventStream(
  response: IncomingMessage,
): AsyncGenerator<ServerSentEvent, void, undefined> {
  const parser = new EventParser()
  const chunks = response.setEncoding('utf8')[Symbol.asyncIterator]()
  try {
    for (;;) {
      // The timer runs only while waiting for the node, not while the application handles an event.
      const idleTimer = setTimeout(
        () =>
          response.destroy(
            new PikoError('connection-lost', 'the event stream timed out: no data from the node'),
          ),
        IDLE_TIMEOUT_MS,
      )
      const chunk = await chunks.next().finally(() => clearTimeout(idleTimer))
      if (chunk.done === true) return
      yield* parser.read(chunk.value as string)
    }
  } finally {
    response.destroy()
  }
}
