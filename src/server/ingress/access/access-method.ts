import type { RawHeaders } from '#core/http/headers.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import type { AccessRequest, Verdict } from './access-request.ts'
import type { Caller } from './caller.ts'
import type { AccessRule, AccessMethodName } from './rules/settings.ts'

/**
 * The result of a successful authentication. The rule's `claims` have not been checked yet. An open
 * connection keeps these results, so it can be re-evaluated without authenticating again.
 */
export interface AuthResult {
  readonly method: AccessMethodName
  /** Undefined if the request was accepted anonymously. */
  readonly caller: Caller | undefined
  /** The request headers with the credentials removed. Undefined leaves the headers unchanged. */
  readonly headers?: Readonly<RawHeaders> | undefined
  /**
   * Validated headers to send to the service. Client headers with the same names are removed from
   * `headers`.
   */
  readonly serviceHeaders?: Readonly<RawHeaders> | undefined
  /** Validated headers to add to the service's response. */
  readonly responseHeaders?: Readonly<RawHeaders> | undefined
  /**
   * Whether these credentials are also valid for another rule that allows the same method. If
   * omitted, they are valid for all rules that allow the method.
   */
  readonly satisfies?: (rule: AccessRule) => boolean
  /**
   * Returns the credentials' expiry time. `usedAtMs` is when the connection last transferred data,
   * for idle timeouts. Both are Unix time in ms. Polled every second. If omitted, the credentials
   * stay valid until the connection closes.
   */
  readonly expiresAtMs?: (usedAtMs: number) => number
}

/**
 * An authentication method that a feature provides to the `proxy.access` rules. It sees requests
 * and upgrades, never TCP or TLS connections. An asynchronous method must enforce its own timeout.
 * If its promise rejects, the client gets a 500.
 */
export interface AccessMethod {
  readonly name: Exclude<AccessMethodName, 'public' | 'token'>
  /**
   * Authenticates the request. Returns undefined if it has no credentials of this kind. The rule's
   * other methods are still tried after a rejection.
   */
  identify(
    accessRequest: AccessRequest,
    rule: AccessRule,
  ): AuthResult | Verdict | Promise<AuthResult | Verdict>
  /**
   * Returns the reply for a request with missing or revoked credentials. If a rule allows several
   * methods, the first reply that is not a 401 wins. Otherwise their WWW-Authenticate headers are
   * combined.
   */
  challenge(accessRequest: AccessRequest, rule: AccessRule): LocalReply | Promise<LocalReply>
  /**
   * Serves Piko's internal paths before any rule is applied. Called for endpoints that have a rule
   * allowing this method. `rules` holds all of the endpoint's rules, in order.
   */
  serveInternalPath?(
    accessRequest: AccessRequest,
    rules: readonly AccessRule[],
  ): Verdict | Promise<Verdict>
  /** Returns a custom reply for a caller that lacks the claims the rule requires. */
  buildDenialReply?(accessRequest: AccessRequest, caller: Caller, rule: AccessRule): Verdict
}

/** A request whose endpoint has not been resolved yet. */
export type HostRequest = Pick<AccessRequest, 'request' | 'clientAddress' | 'isSecure'>

/**
 * Serves a host that belongs to Piko rather than to an endpoint, before any token check. Returns
 * undefined to continue with normal processing.
 */
export type InternalHostHandler = (hostRequest: HostRequest) => Verdict | Promise<LocalReply>
