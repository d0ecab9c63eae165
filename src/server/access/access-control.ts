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

/** A request goes on to its service, or gets a reply of Piko's own. */
export type Decision =
  | {
      readonly reply?: undefined
      /** As the service gets it. */
      readonly request: EdgeRequest
      readonly routeKey: RouteKey
      readonly check: AccessCheck
      /** Ends the request's part of the tenant's quota. */
      readonly release: Release
      /** Limits its bytes together with those of the tenant's other requests. */
      readonly rate: ByteRate | undefined
    }
  | {
      readonly reply: LocalReply
      readonly request: EdgeRequest
      /** The endpoint that the client may use, but not now, or not so. */
      readonly routeKey?: RouteKey
      readonly release?: undefined
    }

export interface AccessControlOptions {
  readonly gate: ProxyGate
  readonly revoked: RevokedTokens
  readonly quotas: TenantQuotas
  readonly tenants: TenantDirectory
  readonly policies: EndpointPolicies
  /** See ClusterTable.endpointOfLabel. */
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
  /** `always`: an open connection has to pass it again whenever something has changed. */
  readonly when: 'once' | 'always'
  readonly run: (check: AccessCheck) => Verdict | Promise<Verdict>
}

const HTTP_ONLY = requestError(403, 'the rules of this endpoint admit HTTP requests only')

/** RFC 9110 §15.5.20: the client repeats the request on a connection of its own. */
const MISDIRECTED = requestError(421, 'this endpoint takes TLS connections that pass through')

/** Decides whether a client may use the endpoint that it names, at first and while it does. */
export class AccessControl {
  private readonly options: AccessControlOptions
  private readonly token: PortToken
  private readonly links: Links
  private readonly ruleCheck: RuleCheck

  /** The whole decision. The first step with a reply ends it. */
  private readonly steps: readonly Step[] = [
    // What is asked for: a host of Piko's own, or an endpoint of some tenant.
    { when: 'once', run: (check) => this.ownHost(check) },
    { when: 'once', run: (check) => this.followHost(check) },
    { when: 'once', run: (check) => this.examineTokens(check) },
    { when: 'once', run: (check) => this.findEndpoint(check) },
    // Who may: the rules that match, and proxy.auth unless one of them is certain to.
    { when: 'always', run: (check) => this.requireTenant(check) },
    { when: 'always', run: (check) => this.findRules(check) },
    { when: 'once', run: (check) => this.ownPath(check) },
    { when: 'always', run: (check) => this.token.recall(check) },
    { when: 'always', run: (check) => this.requireToken(check) },
    { when: 'always', run: (check) => this.meetRules(check) },
    { when: 'always', run: (check) => this.guardSession(check) },
    // Only admitted requests count for a rate, so strangers cannot use it up.
    { when: 'once', run: (check) => this.countRates(check) },
    { when: 'once', run: (check) => admit(check) },
    // Whether the endpoint takes it: blocks, and the kind of its service.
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

  /** A promise only while a new token is verified, or a method waits. It never rejects. */
  decide(request: EdgeRequest, client: Client): Decision | Promise<Decision> {
    const check = newCheck(request, client)
    const verdict = firstReply(this.steps, ({ run }) => run(check))
    if (!(verdict instanceof Promise)) return this.conclude(check, verdict)
    // Access may have been taken away during the wait, before the connection counts as open.
    return verdict
      .then((reply) => reply ?? this.review(check))
      .catch(failure)
      .then((reply) => this.conclude(check, reply))
  }

  /**
   * Decides over a TLS connection by the host in its ClientHello. Undefined: the host leads to no
   * endpoint whose service has the certificate. No listener takes over a host of Piko's own.
   */
  decideTls(request: EdgeRequest, client: Client): Decision | undefined {
    const check = newCheck(request, client)
    const verdict = firstReply(this.steps, ({ run }) => run(check))
    assert(!(verdict instanceof Promise), 'a TLS connection shows no credentials to wait for')
    return check.policy.passesTls ? this.conclude(check, verdict) : undefined
  }

  /** Decides over a connection of a TCP port. `current` gives the port for later reviews. */
  decidePort(request: EdgeRequest, client: Client, port: TcpPort, current: PortLookup): Decision {
    const check = newCheck(request, client)
    const { untilMs } = port
    check.tenantId = port.tenantId
    check.incarnation = port.incarnation
    check.port = current
    // Nothing else tells a worker that the time of a port is over.
    if (untilMs) check.proofs = [{ way: 'public', caller: undefined, endsAtMs: () => untilMs }]
    const verdict = firstReply(this.steps, ({ run }) => run(check))
    assert(!(verdict instanceof Promise), 'a TCP connection shows no credentials to wait for')
    return this.conclude(check, verdict)
  }

  /** Judges an admitted request by what holds now, and by its caller as it was recorded. */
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
   * A host that is a domain of its own names the endpoint, and perhaps its tenant. If it has paths,
   * the port serves its TLS connections itself, since only their requests show a path.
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

  /** A bearer token of Piko's goes before the session of a link. */
  private examineTokens(check: AccessCheck): Verdict | Promise<Verdict> {
    const { request, tenantId: owner } = check
    const verdict = this.token.examine(check)
    if (!mentionsLink(request)) return verdict
    return whenKnown(verdict, (reply) => reply ?? this.links.examine(check, owner))
  }

  /**
   * Resolves the label of a host, whose case has no meaning, to an id. So the endpoint that is
   * judged is the endpoint that is routed to. A stranger learns nothing of the ids that exist.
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
    // A path can hold any name, also the route key of another tenant's endpoint.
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
    // The port serves such a connection itself, and its requests are judged one by one.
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

  /** A TCP port that says who may connect stands in for the token. */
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

  /** Rules can change at run time, so each request with a session looks at its host anew. */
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

  /** Takes the request's part of the tenant's quota, unless a step has replied. */
  private conclude(check: AccessCheck, reply: Verdict): Decision {
    const { quotas } = this.options
    const { request, routeKey, tenantId, caller, isAdmitted } = check
    if (reply !== undefined) {
      if (isAdmitted) return { request, routeKey, reply }
      // A step may have replied before the link was taken out.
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

/** The name of a link's cookie contains that of its parameter. */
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

/** An open connection also passes the filters of its opening, which know what it leads to. */
function passFilters(check: AccessCheck): Verdict {
  let verdict: Verdict
  for (const filter of check.policy.filters) verdict ??= filter.request?.(check)
  for (const filter of check.opening?.policy.filters ?? []) verdict ??= filter.request?.(check)
  return verdict
}

/** A browser sends such a request on a connection to another name with the same certificate. */
function requireKind({ policy, request }: AccessCheck): Verdict {
  return policy.passesTls && !request.isTcp ? MISDIRECTED : undefined
}

/** The reply when the promise of a method rejects. */
function failure(error: unknown): LocalReply {
  return { ...requestError(500, 'internal error'), detail: describeError(error) }
}
