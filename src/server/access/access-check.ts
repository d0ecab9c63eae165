import type { Credentials } from '../../auth/credentials.ts'
import type { Denied } from '../../auth/denial.ts'
import type { Identity } from '../../auth/port-gate.ts'
import { asRouteKey, type RouteKey } from '../../cluster/route-key.ts'
import type { LocalReply } from '../../net/http/local-reply.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { Mount } from '../hosts/host-paths.ts'
import type { Proof } from './access-method.ts'
import type { AccessRequest } from './access-request.ts'
import type { Caller } from './caller.ts'
import type { Client } from './client-address.ts'
import type { EndpointPolicy } from './endpoint-policy.ts'
import type { RuleChoice } from './rules/rule-choice.ts'
import type { PortLookup } from './tcp-port.ts'

/** The token of a request, as the keys of `proxy.auth` or of its tenant judge it. */
export interface ExaminedToken {
  readonly credentials: Credentials
  readonly outcome: Identity | Denied
}

/** What is asked, with all that the steps of `access-control.ts` have found out so far. */
export interface AccessCheck extends AccessRequest {
  /** As it was received; after the step `fields`, as the service gets it. */
  request: EdgeRequest
  mount: Mount | undefined
  tenantId: string
  /** Tells the tenant from a later one with its id. */
  incarnation: string | undefined
  /** Undefined where none can be asked for: without keys and tenants, and for TLS connections. */
  token: ExaminedToken | undefined
  /** Why the cookie of a link does not count. It is the reply where a token is missing. */
  linkRefusal: { readonly reply: LocalReply; readonly denied?: Denied } | undefined
  /** Set for a connection of a TCP port. */
  port: PortLookup | undefined
  routeKey: RouteKey
  policy: EndpointPolicy
  choice: RuleChoice
  /** Those by which the request has met its rules, in their order. */
  proofs: readonly Proof[]
  /** Who it is, also if a rule then refuses the caller. */
  caller: Caller | undefined
  /** Rules and token have admitted it. Until then it counts for no endpoint and no tenant. */
  isAdmitted: boolean
  /** Set when an open connection is judged again: the check that admitted it. */
  readonly opening: AccessCheck | undefined
}

const NO_ENDPOINT = asRouteKey('')
const NO_POLICY: EndpointPolicy = { rules: [], filters: [], passesTls: false, balancing: undefined }
const NO_CHOICE: RuleChoice = { rules: [], fallsBack: true, why: 'no-match' }
const NO_PROOFS: readonly Proof[] = []

export function newCheck(request: EdgeRequest, client: Client): AccessCheck {
  return {
    request,
    mount: undefined,
    clientAddress: client.namedAddress,
    isDoubtful: client.isDoubtful,
    isSecure: client.isSecure,
    tenantId: '',
    incarnation: undefined,
    token: undefined,
    linkRefusal: undefined,
    port: undefined,
    routeKey: NO_ENDPOINT,
    policy: NO_POLICY,
    choice: NO_CHOICE,
    proofs: NO_PROOFS,
    caller: undefined,
    isAdmitted: false,
    opening: undefined,
  }
}
