import type { IncomingMessage } from 'node:http'
import { setTimeout as wait } from 'node:timers/promises'
import { Backoff, RECONNECT_BACKOFF } from '../../std/backoff.ts'
import { BoundedSet } from '../../std/bounded-map.ts'
import { abortedBy } from '../connect/connect-target.ts'
import { PikoError } from '../connect/piko-error.ts'
import { adminTarget, type AdminOptions } from './admin-options.ts'
import { AdminPort } from './admin-port.ts'
import type { PikoEvent } from './documents.ts'
import { EventParser, type ServerSentEvent } from './event-parser.ts'

/** Which events `events` yields. */
export interface EventFilter {
  /** Only events of these types, or of groups: `['endpoint.*', 'node.unreachable']`. */
  readonly types?: readonly (PikoEvent['type'] | `${string}.*`)[] | undefined
  /** Only events of this tenant. */
  readonly tenantId?: string | undefined
  /** Only events of this node, endpoint, port, limit or token. */
  readonly subject?: string | undefined
}

/** Options of `events`. */
export interface EventOptions extends AdminOptions, EventFilter {
  /**
   * The id of an event: those after it come first. The nodes remember 5,000 events. Some from the
   * ten seconds before may come again.
   */
  readonly after?: string | undefined
  /** Without `after`: how many past events come first. Default: 0. */
  readonly last?: number | undefined
  /** Called when the connection is lost or a node does not respond, before the next attempt. */
  readonly onReconnecting?: ((reason: PikoError, retryMs: number) => void) | undefined
}

/** Nodes send something every 15 s. */
const SILENCE_MS = 40_000

/** Another node may repeat events of the last seconds; each node remembers this many. */
const KNOWN_MAX = 5_000

/**
 * The events of the cluster, as they happen: endpoints that come online or go, tunnels, nodes,
 * certificates. It connects again without end and misses nothing in between. Throws a PikoError
 * when a retry cannot help, and when `signal` is aborted.
 *
 *     for await (const event of events({ types: ['endpoint.*'], token })) {
 *       console.log(event.timestamp, event.type, event.subject)
 *     }
 */
export async function* events(
  options: EventOptions = {},
): AsyncGenerator<PikoEvent, void, undefined> {
  yield* followEvents(new AdminPort(adminTarget(options)), options)
}

interface FollowOptions extends Omit<EventOptions, keyof AdminOptions | 'types'> {
  readonly types?: readonly string[] | undefined
}

/** The events that `port` sends, over as many connections as it takes. */
export async function* followEvents(
  port: AdminPort,
  { types, tenantId, subject, last, after, onReconnecting }: FollowOptions,
): AsyncGenerator<PikoEvent, void, undefined> {
  const query = { types: types?.join(',') || undefined, tenant: tenantId, subject, last }
  const backoff = new Backoff(RECONNECT_BACKOFF, Math.random)
  const known = new BoundedSet<string>(KNOWN_MAX)
  let lastId = after
  for (;;) {
    let reason = new PikoError('connection-lost')
    try {
      const headers = lastId === undefined ? {} : { 'last-event-id': lastId }
      const response = await port.open({ path: 'api/v1/events', query, headers })
      for await (const { id, type, data } of sentEvents(response)) {
        backoff.reset()
        lastId = id ?? lastId
        // The node closes this connection: the program has read too slowly.
        if (data === '' || type === 'slow') continue
        const event = JSON.parse(data) as PikoEvent
        if (!known.add(event.id)) continue
        yield event
      }
    } catch (error) {
      if (error instanceof PikoError) reason = error
      else reason = new PikoError('connection-lost', undefined, { cause: error })
    }
    if (port.signal?.aborted === true) throw abortedBy(port.signal)
    if (!reason.retryable) throw reason
    const retryMs = backoff.nextMs()
    onReconnecting?.(reason, retryMs)
    await wait(retryMs, undefined, { signal: port.signal }).catch(() => {})
  }
}

/** The events of one response. Throws when it is silent for too long. */
async function* sentEvents(
  response: IncomingMessage,
): AsyncGenerator<ServerSentEvent, void, undefined> {
  const parser = new EventParser()
  const pieces = response.setEncoding('utf8')[Symbol.asyncIterator]()
  try {
    for (;;) {
      // It runs only while the program waits for the node, not while the node waits for it.
      const silence = setTimeout(
        () => response.destroy(new PikoError('connection-lost', 'the node has gone silent')),
        SILENCE_MS,
      )
      const piece = await pieces.next().finally(() => clearTimeout(silence))
      if (piece.done === true) return
      yield* parser.read(piece.value as string)
    }
  } finally {
    response.destroy()
  }
}
