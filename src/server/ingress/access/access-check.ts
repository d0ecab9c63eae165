import type { Credentials } from '#io/auth/gates/credentials.ts'
import type { Denied } from '#io/auth/gates/denial.ts'
import type { Identity } from '#io/auth/gates/port-gate.ts'
import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { Mount } from '../hosts/host-paths.ts'
import type { AuthResult } from './access-method.ts'
import type { AccessRequest } from './access-request.ts'
import type { Caller } from './caller.ts'
import type { Client } from './client-address.ts'
import type { EndpointPolicy } from './endpoint-policy.ts'
import type { RuleSelection } from './rules/rule-selection.ts'
import type { PortLookup } from './tcp-port.ts'

/**
 * A request's token and the result of verifying it with the `proxy.auth` keys or the tenant's keys.
 */
export interface TokenResult {
  readonly credentials: Credentials
  readonly outcome: Identity | Denied
}

/** Why a request's share link cannot be used. Reported only if nothing else admits the request. */
export interface ShareLinkRejection {
  readonly reply: LocalReply
  readonly denied?: Denied
  /** True if the link has a valid signature, for example if it has merely expired. */
  readonly isAuthentic?: boolean
}

/** An access request plus the state that the steps in `access-control.ts` have collected so far. */
export interface AccessCheck extends AccessRequest {
  /** The request as received. After admission, the request as it is forwarded to the service. */
  request: EdgeRequest
  mount: Mount | undefined
  tenantId: string
  /**
   * Identifies this instance of the tenant. It changes if the tenant is deleted and recreated with
   * the same id.
   */
  incarnation: string | undefined
  /**
   * Undefined if no token can be required: no keys or tenants are configured, or this is a TLS
   * passthrough connection.
   */
  token: TokenResult | undefined
  shareLinkRejection: ShareLinkRejection | undefined
  /** Set for connections that arrive on a TCP port. */
  port: PortLookup | undefined
  routeKey: RouteKey
  policy: EndpointPolicy
  ruleSelection: RuleSelection
  /** The accepted credentials that satisfied the request's access rules, in rule order. */
  authResults: readonly AuthResult[]
  /** The authenticated caller. Set even if a rule then denies the request. */
  caller: Caller | undefined
  /**
   * True once the rules and the token check have passed. Until then the request is not attributed
   * to any endpoint or tenant.
   */
  isAdmitted: boolean
  /** Set when an open connection is re-evaluated: the original check that admitted it. */
  readonly originalCheck: AccessCheck | undefined
}

const NO_ENDPOINT = asRouteKey('')
const NO_POLICY: EndpointPolicy = {
  rules: [],
  filters: [],
  isTlsPassthrough: false,
  balancing: undefined,
}
const EMPTY_RULE_SELECTION: RuleSelection = {
  rules: [],
  fallsBackToProxyAuth: true,
  reason: 'no-match',
}
const NO_AUTH_RESULTS: readonly AuthResult[] = []

export function createAccessCheck(request: EdgeRequest, client: Client): AccessCheck {
  return {
    request,
    mount: undefined,
    clientAddress: client.clientIp,
    isAddressUnverified: client.isAddressUnverified,
    isSecure: client.isSecure,
    tenantId: '',
    incarnation: undefined,
    token: undefined,
    shareLinkRejection: undefined,
    port: undefined,
    routeKey: NO_ENDPOINT,
    policy: NO_POLICY,
    ruleSelection: EMPTY_RULE_SELECTION,
    authResults: NO_AUTH_RESULTS,
    caller: undefined,
    isAdmitted: false,
    originalCheck: undefined,
  }
}
