import { createHmac, hkdfSync } from 'node:crypto'
import type { EndpointListeners, ListenerTarget } from '#core/routing-table/listener-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'

const KEY_BYTES = 32
const TAG_DIGITS = 16

export const SESSION_TAG = /^[0-9a-f]{16}$/

/**
 * Derives opaque tags that identify listeners in cookies and session ids without revealing anything
 * to clients. All nodes with the same `cluster.secret` derive the same tags, and also accept tags
 * from previous secrets.
 */
export class SessionTags {
  private readonly keys: readonly Buffer[]
  /** Indexes each endpoint's listeners by tag. Rebuilt when the listeners change. */
  private readonly byTag = new WeakMap<EndpointListeners, ReadonlyMap<string, ListenerTarget>>()

  /** `secrets` lists the current secret first. With no secrets, a tag is an unkeyed hash. */
  constructor(secrets: readonly string[]) {
    this.keys = secrets.length === 0 ? [Buffer.alloc(0)] : secrets.map(deriveKey)
  }

  getTag(routeKey: RouteKey, listenerId: string): string {
    return computeTag(this.keys[0] as Buffer, routeKey, listenerId)
  }

  /** Returns the listener that a tag identifies, or undefined if it has disconnected. */
  find(
    routeKey: RouteKey,
    listeners: EndpointListeners,
    sessionTag: string,
  ): ListenerTarget | undefined {
    let byTag = this.byTag.get(listeners)
    if (byTag === undefined) {
      const targetsWithId = listeners.targets.filter(({ id }) => id !== '')
      byTag = new Map(
        this.keys.flatMap((key) =>
          targetsWithId.map((target) => [computeTag(key, routeKey, target.id), target] as const),
        ),
      )
      this.byTag.set(listeners, byTag)
    }
    return byTag.get(sessionTag)
  }
}

/**
 * Derives the tag key with HKDF (RFC 5869). The info string separates it from other keys derived
 * from the same secret.
 */
function deriveKey(secret: string): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, 'piko cluster secret', 'session tags', KEY_BYTES))
}

function computeTag(key: Buffer, routeKey: RouteKey, listenerId: string): string {
  const digest = createHmac('sha256', key).update(`${listenerId}:${routeKey}`).digest('hex')
  return digest.slice(0, TAG_DIGITS)
}
