import type { RouteKey } from '../../cluster/route-key.ts'
import type { LocalReply } from '../../net/http/local-reply.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { Mount } from '../hosts/host-paths.ts'

/**
 * What is asked: a request, upgrade, TCP or TLS connection for an endpoint. Methods and filters get
 * the same object from the first step to the response, so it can be the key of a WeakMap.
 */
export interface AccessRequest {
  /** `isTcp` is true for TCP and TLS connections; bare ones have the `protocol` TCP or TLS. */
  readonly request: EdgeRequest
  /** Set under a host with paths. The target of `request` stays the client's, with the prefix. */
  readonly mount?: Mount | undefined
  readonly routeKey: RouteKey
  /** '' without a tenant. */
  readonly tenantId: string
  /** As trusted proxies name it. */
  readonly clientAddress: string
  /** The address may be that of a proxy, so it must not admit anybody. */
  readonly isDoubtful: boolean
  /** Whether the client speaks TLS, to this node or to a trusted proxy in front of it. */
  readonly isSecure: boolean
}

/** The result of every step. Undefined: go on. Otherwise the reply, and no later step runs. */
export type Verdict = LocalReply | undefined

/**
 * Asks about each item in order, up to the first reply. It is synchronous until `ask` waits, so a
 * request whose credentials are known is decided within its turn.
 */
export function firstReply<Item>(
  items: readonly Item[],
  ask: (item: Item) => Verdict | Promise<Verdict>,
  from = 0,
): Verdict | Promise<Verdict> {
  for (let i = from; i < items.length; i++) {
    const verdict = ask(items[i] as Item)
    if (verdict instanceof Promise) {
      return verdict.then((reply) => reply ?? firstReply(items, ask, i + 1))
    }
    if (verdict !== undefined) return verdict
  }
  return undefined
}
