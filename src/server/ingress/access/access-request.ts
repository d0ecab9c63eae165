import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { Mount } from '../hosts/host-paths.ts'
import type { RuleSelection } from './rules/rule-selection.ts'

/**
 * The input to access control: a request, upgrade, TCP or TLS connection for an endpoint. Access
 * methods and filters get the same object from the first step until the response, so it can be used
 * as a WeakMap key.
 */
export interface AccessRequest {
  /** The client's request or connection. `request.kind` says which. */
  readonly request: EdgeRequest
  /** Set if the host routes by path. `request.target` still includes the path prefix. */
  readonly mount?: Mount | undefined
  readonly routeKey: RouteKey
  readonly ruleSelection: RuleSelection
  /** Empty if there is no tenant. */
  readonly tenantId: string
  /** The client IP, as reported by trusted proxies. */
  readonly clientAddress: string
  /** True if `clientAddress` may be a proxy's IP. It must then not be used to grant access. */
  readonly isAddressUnverified: boolean
  /** Whether the client uses TLS, either to this node or to a trusted proxy in front of it. */
  readonly isSecure: boolean
}

/** The result of a step: a reply, which skips all later steps, or undefined to continue. */
export type Verdict = LocalReply | undefined

/**
 * Calls `evaluate` on each item in order and returns the first reply. Stays synchronous until
 * `evaluate` returns a promise, so a request with cached credentials is decided in the same
 * event-loop iteration.
 */
export function runUntilReply<Item>(
  items: readonly Item[],
  evaluate: (item: Item) => Verdict | Promise<Verdict>,
  startIndex = 0,
): Verdict | Promise<Verdict> {
  for (let i = startIndex; i < items.length; i++) {
    const verdict = evaluate(items[i] as Item)
    if (verdict instanceof Promise) {
      return verdict.then((reply) => reply ?? runUntilReply(items, evaluate, i + 1))
    }
    if (verdict !== undefined) return verdict
  }
  return undefined
}
