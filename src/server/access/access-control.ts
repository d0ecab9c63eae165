import { DENIALS } from '../../auth/denial.ts'
import { LINK_PARAMETER } from '../../auth/link-claim.ts'
import { whenKnown } from '../../auth/port-gate.ts'
import type { ProxyGate } from '../../auth/proxy-gate.ts'
import type { RevokedTokens } from '../../auth/revoked-tokens.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { isField } from '../../http/fields.ts'
import { endpointIdError } from '../../net/endpoint-id.ts'
import type { LocalReply } from '../../net/http/local-reply.ts'
import { badRequest, ERROR_REPLIES, requestError } from '../../net/http/local-reply.ts'
import { assert } from '../../std/assert.ts'
import { describeError } from '../../std/errors.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { HostDirectory } from '../hosts/host-directory.ts'
import { choosePath, slashRedirect } from '../hosts/host-paths.ts'
import type { Release, TenantQuotas } from '../tenants/quotas.ts'
import { routeKeyOf, tenantPrefix } from '../tenants/route-key.ts'
import type { TenantDirectory } from '../tenants/tenant-directory.ts'
import type { ByteRate } from '../upstreams/rate-limiter.ts'
import { type AccessCheck, newCheck } from './access-check.ts'
import type { AccessMethod, OwnHost } from './access-method.ts'
import { firstReply, type Verdict } from './access-request.ts'
import type { Client } from './client-address.ts'
import type { EndpointPolicies } from './endpoint-policy.ts'
import { Links, withoutLinks } from './links.ts'
import { lacksKeys, PortToken } from './port-token.ts'
import { RuleCheck } from './rules/rule-check.ts'
import { chooseRules } from './rules/rule-choice.ts'
import type { RuleRates } from './rules/rule-rates.ts'
import { serviceRequest } from './service-request.ts'
import { namesClients, type PortLookup, portRefusal, type TcpPort } from './tcp-port.ts'
import { PUBLIC_NEIGHBOUR, publicNeighbour } from './public-neighbour.ts'

/** The result of access control: forward the request to its service, or send a local reply. */
export type Decision =
  | {
      readonly reply?: undefined
      /** The request as it is forwarded to the service. */
      readonly request: EdgeRequest
      readonly routeKey: RouteKey
      readonly check: AccessCheck
      /** Releases the request's slot in the tenant's quota. */
      readonly release: Release
      /** The bandwidth limit that all of the tenant's requests share. */
      readonly rate: ByteRate | undefined
    }
  | {
      readonly reply: LocalReply
      readonly request: EdgeRequest
      /**
       * Set if the client is authorized for the endpoint but was rejected for another reason, such
       * as a quota or a filter.
       */
      readonly routeKey?: RouteKey
      readonly release?: undefined
    }

export interface AccessControlOptions {
  readonly gate: ProxyGate
  readonly revoked: RevokedTokens
  readonly quotas: TenantQuotas
  readonly tenants: TenantDirectory
  readonly policies: EndpointPolicies
  /** See ClusterTable.resolveHostLabel. */
  readonly endpointOfLabel: (prefix: string, label: string) => string | undefined
  /** See ClusterTable.mayServeHttp. */
  readonly mayServeHttp: (routeKey: RouteKey) => boolean
  readonly hosts: HostDirectory
  readonly ownHosts: readonly OwnHost[]
  readonly methods: ReadonlyMap<string, AccessMethod>
  readonly rates: RuleRates
  /** `proxy.links` */
  readonly takesLinks: boolean
}

interface Step {
  /** `always` steps run again for open connections whenever the access configuration changes. */
  readonly when: 'once' | 'always'
  readonly run: (check: AccessCheck) => Verdict | Promise<Verdict>
}

const HTTP_ONLY = requestError(403, 'the rules of this endpoint admit HTTP requests only')

/** A 421 makes the client retry the request on a new connection (RFC 9110 §15.5.20). */
const MISDIRECTED = requestError(421, 'this endpoint takes TLS connections that pass through')

/**
 * Decides whether a client may access an endpoint, both on arrival and while it stays connected.
 */
export class AccessControl {
  private readonly options: AccessControlOptions
  private readonly token: PortToken
  private readonly links: Links
  private readonly ruleCheck: RuleCheck

  /** The access control pipeline. The first step that returns a reply stops it. */
  private readonly steps: readonly Step[] = [
    // Resolve the target: one of Piko's internal hosts, or an endpoint and its tenant.
    { when: 'once', run: (check) => this.ownHost(check) },
    { when: 'once', run: (check) => this.followHost(check) },
    { when: 'once', run: (check) => this.examineTokens(check) },
    { when: 'once', run: (check) => this.findEndpoint(check) },
    // Authorize: apply the matching rules, and proxy.auth unless some rule is certain to match.
    { when: 'always', run: (check) => this.requireTenant(check) },
    { when: 'always', run: (check) => this.findRules(check) },
    { when: 'once', run: (check) => this.ownPath(check) },
    { when: 'always', run: (check) => this.token.recall(check) },
    { when: 'always', run: (check) => this.requireToken(check) },
    { when: 'always', run: (check) => this.meetRules(check) },
    { when: 'always', run: (check) => this.guardSession(check) },
    // Only authorized requests count against a rate limit, so unauthenticated clients cannot
    // exhaust it.
    { when: 'once', run: (check) => this.countRates(check) },
    { when: 'once', run: (check) => admit(check) },
    // Check that the endpoint accepts the request: filters such as blocks, and the service's
    // protocol.
    { when: 'always', run: (check) => passFilters(check) },
    { when: 'once', run: (check) => requireKind(check) },
    { when: 'once', run: ({ mount, request }) => mount && slashRedirect(mount, request) },
  ]

  private readonly repeatedSteps = this.steps.filter(({ when }) => when === 'always')

  constructor(options: AccessControlOptions) {
    const { gate, methods, revoked, mayServeHttp } = options
    this.options = options
    this.token = new PortToken(gate)
    this.links = new Links(gate, options.takesLinks)
    this.ruleCheck = new RuleCheck({ methods, revoked, mayServeHttp, token: this.token })
  }

  /**
   * Returns a promise only if an uncached token must be verified or an access method is
   * asynchronous. The promise never rejects.
   */
  decide(request: EdgeRequest, client: Client): Decision | Promise<Decision> {
    const check = newCheck(request, client)
    const verdict = firstReply(this.steps, ({ run }) => run(check))
    if (!(verdict instanceof Promise)) return this.conclude(check, verdict)
    // Check again: access may have been revoked during the wait, before the connection was tracked
    // as open.
    return verdict
      .then((reply) => reply ?? this.review(check))
      .catch(failure)
      .then((reply) => this.conclude(check, reply))
  }

  /**
   * Decides on a TLS connection by the SNI host in its ClientHello. Returns undefined if the host
   * does not map to a TLS passthrough endpoint. A listener can never take over one of Piko's
   * internal hosts.
   */
  decideTls(request: EdgeRequest, client: Client): Decision | undefined {
    const check = newCheck(request, client)
    const verdict = firstReply(this.steps, ({ run }) => run(check))
    assert(!(verdict instanceof Promise), 'a TLS connection has no credentials to verify asynchronously')
    return check.policy.passesTls ? this.conclude(check, verdict) : undefined
  }

  /**
   * Decides on a connection to a TCP port. `current` looks up the port again when the connection is
   * re-evaluated.
   */
  decidePort(request: EdgeRequest, client: Client, port: TcpPort, current: PortLookup): Decision {
    const check = newCheck(request, client)
    const { untilMs } = port
    check.tenantId = port.tenantId
    check.incarnation = port.incarnation
    check.port = current
    // Record the port's expiry as a proof, because a worker has no other way to learn that the port
    // has expired.
    if (untilMs) check.proofs = [{ way: 'public', caller: undefined, endsAtMs: () => untilMs }]
    const verdict = firstReply(this.steps, ({ run }) => run(check))
    assert(!(verdict instanceof Promise), 'a TCP connection has no credentials to verify asynchronously')
    return this.conclude(check, verdict)
  }

  /**
   * Re-evaluates an admitted request against the current configuration, using its recorded caller.
   */
  review(opening: AccessCheck): Verdict {
    const check = { ...opening, proofs: [], caller: undefined, opening }
    const verdict = firstReply(this.repeatedSteps, ({ run }) => run(check))
    assert(!(verdict instanceof Promise), 'recorded credentials are not verified again')
    return verdict
  }

  private ownHost(check: AccessCheck): Verdict | Promise<Verdict> {
    return firstReply(this.options.ownHosts, (ownHost) => ownHost(check))
  }

  /**
   * Maps a custom domain to its endpoint and, if configured, its tenant. If the host routes by
   * path, the proxy port terminates TLS itself, since only HTTP requests have a path.
   */
  private followHost(check: AccessCheck): Verdict {
    const { request } = check
    let target = request.isNamedByHost ? this.options.hosts.find(request.host) : undefined
    if (target === undefined) return undefined
    if (target.paths !== undefined) {
      const chosen = request.isTcp ? MISDIRECTED : choosePath(target.paths, request.target)
      if (!('mount' in chosen)) {
        check.request = { ...request, endpointId: undefined }
        return chosen
      }
      target = chosen.endpoint
      check.mount = chosen.mount
    }
    check.request = { ...request, endpointId: target.endpointId, isNamedByHost: target.hasLabel }
    check.tenantId = target.tenantId
    return undefined
  }

  /** A Piko bearer token takes precedence over a share link session. */
  private examineTokens(check: AccessCheck): Verdict | Promise<Verdict> {
    const { request, tenantId: owner } = check
    const verdict = this.token.examine(check)
    if (!mentionsLink(request)) return verdict
    return whenKnown(verdict, (reply) => reply ?? this.links.examine(check, owner))
  }

  /**
   * Resolves the case-insensitive host label to an endpoint id, so that access control and routing
   * use the same endpoint. Errors do not reveal to unauthenticated clients which ids exist.
   */
  private findEndpoint(check: AccessCheck): Verdict {
    const { tenants, endpointOfLabel } = this.options
    const { request, tenantId } = check
    const { endpointId: named, isNamedByHost } = request
    if (named === undefined) return this.token.refusal(check) ?? ERROR_REPLIES.missingEndpoint
    const namespace = tenants.namespaceOf(tenantId)
    const endpointId = isNamedByHost ? endpointOfLabel(tenantPrefix(namespace), named) : named
    if (endpointId === undefined) return this.token.refusal(check) ?? ERROR_REPLIES.ambiguous
    if (endpointId !== named) check.request = { ...request, endpointId }
    // An id taken from the path can be any string, including the route key of another tenant's
    // endpoint.
    const error = endpointIdError(endpointId, namespace)
    if (error !== undefined) return this.token.refusal(check) ?? badRequest(error)
    check.routeKey = routeKeyOf(namespace, endpointId)
    if (tenantId !== '') check.incarnation ??= tenants.incarnationOf(tenantId)
    return undefined
  }

  private requireTenant({ tenantId, incarnation }: AccessCheck): Verdict {
    const { tenants } = this.options
    if (tenantId === '') return undefined
    const isGone = tenants.get(tenantId) === undefined || tenants.isReplaced(tenantId, incarnation)
    return isGone ? DENIALS['unknown-tenant'] : undefined
  }

  private findRules(check: AccessCheck): Verdict {
    const { request, mount } = check
    const policy = this.options.policies.of(check.routeKey)
    check.policy = policy
    // The proxy port terminates this TLS connection itself and checks each request separately.
    if (request.protocol === 'TLS' && !policy.passesTls && !check.isAdmitted) return MISDIRECTED
    check.choice = chooseRules(policy.rules, mount ? { ...request, target: mount.target } : request)
    return check.choice.why === 'http-only' ? HTTP_ONLY : undefined
  }

  private ownPath(check: AccessCheck): Verdict | Promise<Verdict> {
    const { rules } = check.policy
    if (rules.length === 0) return undefined
    return firstReply([...this.options.methods.values()], (method) =>
      rules.some(({ allow }) => allow.includes(method.name))
        ? method.ownPath?.(check, rules)
        : undefined,
    )
  }

  /** No token is required on a TCP port that has a client allowlist. */
  private requireToken(check: AccessCheck): Verdict {
    if (check.port !== undefined) {
      const port = check.port()
      const refusal = portRefusal(port, check)
      if (refusal !== undefined || (port && namesClients(port))) return refusal
    }
    return check.choice.fallsBack ? this.token.refusal(check) : undefined
  }

  private meetRules(check: AccessCheck): Verdict | Promise<Verdict> {
    return firstReply(check.choice.rules, (rule) => this.ruleCheck.run(check, rule))
  }

  /**
   * Rejects a session if a public endpoint shares its host. Checked on every request, because rules
   * can change at run time.
   */
  private guardSession(check: AccessCheck): Verdict {
    const { hosts, policies, tenants } = this.options
    const { request, tenantId, proofs } = check.opening ?? check
    if (!hosts.hasPaths || proofs.every(({ endsAtMs }) => endsAtMs === undefined)) return undefined
    const paths = hosts.findConfigured(request.host)?.paths ?? []
    const other = publicNeighbour(paths, request.endpointId ?? '', {
      rulesOf: (id) => policies.of(tenants.routeKeyOf(tenantId, id)).rules,
      isOpen: lacksKeys(check),
    })
    return other && { ...PUBLIC_NEIGHBOUR, detail: `${other.endpointId} is public` }
  }

  private countRates({ choice, routeKey }: AccessCheck): Verdict {
    for (const rule of choice.rules) {
      const waitMs = rule.rate && this.options.rates.take(rule, routeKey, performance.now())
      if (!waitMs) continue
      const fields = { 'Retry-After': String(Math.ceil(waitMs / 1_000)) }
      return { ...requestError(429, 'too many requests'), fields }
    }
    return undefined
  }

  /** Builds the decision. Acquires a slot in the tenant's quota unless a step has replied. */
  private conclude(check: AccessCheck, reply: Verdict): Decision {
    const { quotas } = this.options
    const { request, routeKey, tenantId, caller, isAdmitted } = check
    if (reply !== undefined) {
      if (isAdmitted) return { request, routeKey, reply }
      // A step may have replied before the share link token was stripped from the request.
      const logged = mentionsLink(request) ? withoutLinks(request) : request
      return { request: { ...logged, caller }, reply }
    }
    const release = quotas.beginRequest(tenantId)
    if (typeof release === 'string') {
      return { request, routeKey, reply: requestError(429, `too many ${release} of the tenant`) }
    }
    return { request, routeKey, check, release, rate: quotas.rateOf(tenantId) }
  }
}

/**
 * A cheap test for a share link token. One search string is enough, because the cookie name
 * contains the query parameter name.
 */
function mentionsLink({ target, fields }: EdgeRequest): boolean {
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const mayHave = isField(name, 'cookie') || isField(name, 'referer')
    if (mayHave && (fields[i + 1] as string).includes(LINK_PARAMETER)) return true
  }
  return target.includes(LINK_PARAMETER)
}

function admit(check: AccessCheck): undefined {
  check.request = serviceRequest(check)
  check.isAdmitted = true
}

/**
 * An open connection must also pass the filters it was admitted with, since those know its
 * destination.
 */
function passFilters(check: AccessCheck): Verdict {
  let verdict: Verdict
  for (const filter of check.policy.filters) verdict ??= filter.request?.(check)
  for (const filter of check.opening?.policy.filters ?? []) verdict ??= filter.request?.(check)
  return verdict
}

/**
 * Rejects HTTP requests for a TLS passthrough endpoint. Browsers send them when they reuse a
 * connection to another host with the same certificate.
 */
function requireKind({ policy, request }: AccessCheck): Verdict {
  return policy.passesTls && !request.isTcp ? MISDIRECTED : undefined
}

/** Builds the reply for an access method whose promise rejected. */
function failure(error: unknown): LocalReply {
  return { ...requestError(500, 'internal error'), detail: describeError(error) }
}
