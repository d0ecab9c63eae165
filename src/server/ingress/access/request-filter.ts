import type { Identity } from '#io/auth/gates/port-gate.ts'
import type { RawHeaders } from '#core/http/headers.ts'
import type { AccessRequest, Verdict } from './access-request.ts'

export type ListenerIdentity = Pick<Identity, 'grant' | 'tenantId'>

/** Hooks through which a feature filters an endpoint's traffic, regardless of the caller. */
export interface RequestFilter {
  /**
   * Runs for requests that passed the access rules and the token check. A TLS client gets a TLS
   * alert instead of the reply.
   *
   * The hook runs again whenever an open connection is re-evaluated, even if the endpoint has a
   * different filter by then. It must be synchronous and must not count requests.
   */
  request?(accessRequest: AccessRequest): Verdict
  /** Where the endpoint leads, if that can change. A connection resumes only to the same place. */
  readonly destination?: string
  /** Whether `request` currently rejects everything. Used only to report access to operators. */
  isBlocked?(): boolean
  /** Removes headers that must not reach the service from an admitted request. */
  stripHeaders?(headers: Readonly<RawHeaders>): Readonly<RawHeaders>
  /** Rewrites the service's response headers. Not called for TCP or TLS connections. */
  response?(headers: RawHeaders, status: number, accessRequest: AccessRequest): RawHeaders
  /** Runs when a listener registers for the endpoint or renews its token. */
  listener?(identity: ListenerIdentity): Verdict
}
