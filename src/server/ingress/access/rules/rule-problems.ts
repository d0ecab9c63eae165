import { coversAddressFamily } from '#io/net/limits/cidr-set.ts'
import { isAuthEnabled } from '#io/auth/settings.ts'
import { getPathPrefix, type HostRule, LABEL_PLACEHOLDER } from '../../hosts/host-settings.ts'
import type { ProblemDetails } from '../../../base/problems/problem-list.ts'
import type { TcpPort } from '../tcp-port.ts'
import { CoverageIndex } from './coverage-index.ts'
import { covers, coversPath, getRequestSets, intersect, type RequestSet } from './rule-coverage.ts'
import { buildFallbackRule, deniesCaller, isStricter } from './rule-strictness.ts'
import { formatRuleName } from './rule-warnings.ts'
import type { AccessRule } from './settings.ts'

/** The server settings that determine what the access rules mean. */
export interface RuleEnvironment {
  readonly proxy: {
    readonly auth: Parameters<typeof isAuthEnabled>[0]
    readonly hosts: readonly HostRule[]
    readonly tls: { readonly clientCas: string }
  }
  readonly upstream: { readonly tenantNamespaces: boolean | undefined }
}

interface NumberedPort {
  readonly number: number
  readonly port: Pick<TcpPort, 'endpointId' | 'tenantId' | 'networks'>
}

/** Returns the name of a run-time rule, or the index of a rule in the config file. */
export type RuleIdLookup = (rule: AccessRule) => string | number

/** Finds access rules and TCP ports that do not protect what they appear to protect. */
export class RuleProblems {
  private readonly index: CoverageIndex
  private readonly proxy: RuleEnvironment['proxy']
  private readonly hasNamespaces: boolean
  private readonly fallback: AccessRule
  private readonly getId: RuleIdLookup

  constructor(
    rules: readonly AccessRule[],
    { proxy, upstream }: RuleEnvironment,
    getId: RuleIdLookup,
  ) {
    this.index = new CoverageIndex(rules)
    this.proxy = proxy
    this.hasNamespaces = upstream.tenantNamespaces !== false
    this.fallback = buildFallbackRule(isAuthEnabled(proxy.auth))
    this.getId = getId
  }

  /** Reports rules that never match and are stricter than what applies instead. */
  *findUnreachableRules(): Generator<ProblemDetails> {
    for (const rule of this.index.rules) {
      // Already reported as `invalid-rule`.
      if (rule.invalid !== undefined) continue
      // Built-in rules may be overridden. The doctor warns about that separately.
      if (rule.isHttpOnly === true || rule.impliedBy !== undefined) continue
      const isTenantIgnored = rule.tenant !== '' && !this.hasNamespaces
      const winner = this.findWinner(getRequestSets(rule)[0] as RequestSet)
      if (winner === rule || !isStricter(rule, winner)) continue
      const cause = isTenantIgnored
        ? 'it specifies a tenant, but upstream.tenant_namespaces is disabled'
        : `it is shadowed by the more permissive ${this.format(winner)}`
      yield {
        code: 'rule-unreachable',
        subject: this.toSubject(rule),
        text: `${this.format(rule)} never applies: ${cause}`,
        remedy: isTenantIgnored
          ? 'remove the tenant from the rule, or enable upstream.tenant_namespaces'
          : 'put the stricter rule first, or delete one of the two; rules from the config file ' +
            'come first, then the others in name order',
      }
    }
  }

  /** Reports rules whose path includes a prefix that is stripped before rules are evaluated. */
  *findStrippedPaths(): Generator<ProblemDetails> {
    const mounts = this.proxy.hosts.filter(({ stripPath }) => stripPath)
    for (const rule of this.index.rules) {
      if (rule.path === '' || rule.invalid !== undefined) continue
      const mount = mounts.find((candidate) => this.missesUrl(rule, candidate))
      if (mount === undefined) continue
      const prefix = getPathPrefix(mount)
      const servicePath = rule.path.slice(prefix.length) || '/'
      yield {
        code: 'rule-path-stripped',
        subject: this.toSubject(rule),
        text:
          `${this.format(rule)} does not apply to ${mount.host}${rule.path}, because ${prefix} ` +
          'is stripped before access rules are evaluated',
        remedy: `write the rule for the path that the service receives: ${servicePath}`,
      }
    }
  }

  /** Reports ports with an IP allowlist whose endpoint a rule makes public. */
  *findBypassedPorts(ports: readonly NumberedPort[]): Generator<ProblemDetails> {
    if (this.proxy.tls.clientCas !== '') return
    for (const { number, port } of ports) {
      const { endpointId, tenantId: tenant, networks } = port
      if (!limitsAddresses(networks)) continue
      const winner = this.findWinner({ endpoint: endpointId.toLowerCase(), tenant, path: '' })
      if (winner === this.fallback || winner.impliedBy !== undefined) continue
      if (!winner.allow.includes('public') || limitsAddresses(winner.networks)) continue
      const name = tenant === '' ? endpointId : `${tenant}/${endpointId}`
      yield {
        code: 'port-allowlist-bypassed',
        subject: String(number),
        text:
          `TCP port ${number} is limited by "networks", but anyone can reach its endpoint ` +
          `${name} through the proxy port: ${this.format(winner)} is public`,
        remedy: `give ${name} an access rule with the same "networks", or require a token`,
      }
    }
  }

  /** Whether the rule's path is a URL under the mount, and other access applies to that URL. */
  private missesUrl(rule: AccessRule, mount: HostRule): boolean {
    const prefix = getPathPrefix(mount)
    if (!coversPath(prefix, rule.path)) return false
    const ruleSet = getRequestSets(rule)[0] as RequestSet
    const toSet = (host: HostRule): RequestSet => ({
      endpoint: host.endpoint.replaceAll(LABEL_PLACEHOLDER, '*').toLowerCase(),
      // A host without a tenant takes it from the request.
      tenant: this.hasNamespaces ? host.tenant || rule.tenant : '',
      path: getPathPrefix(host),
    })
    return intersect(ruleSet, toSet(mount)).some((requests) => {
      if (this.findWinner(requests) !== rule) return false
      const routes = this.proxy.hosts.filter((host) => coversPath(getPathPrefix(host), rule.path))
      const isRoutedElsewhere = routes.some(
        (route) => route.host === mount.host && getPathPrefix(route).length > prefix.length,
      )
      if (isRoutedElsewhere) return false
      const path = requests.path.slice(prefix.length)
      const winner = this.findWinner({ ...requests, path })
      // A rule for exactly the stripped path shows that the operator tells the two paths apart.
      if (path !== '' && getPathPrefix(winner) === path) return false
      if (isStricter(rule, winner)) return true
      // A missed exception opens nothing, so report it only if the rule has no other use.
      const hasOtherUse =
        !covers(toSet(mount), ruleSet) ||
        routes.some((route) => !route.stripPath && covers(toSet(route), requests))
      return !hasOtherUse && deniesCaller(winner, rule)
    })
  }

  private findWinner(requests: RequestSet): AccessRule {
    const tenant = this.hasNamespaces ? requests.tenant : ''
    return this.index.find({ ...requests, tenant }) ?? this.fallback
  }

  private format(rule: AccessRule): string {
    return formatRuleName(rule, this.getId(rule))
  }

  private toSubject(rule: AccessRule): string {
    const id = this.getId(rule)
    return typeof id === 'string' ? id : `rule ${id + 1}`
  }
}

/** Reports a users file that admits nobody. `userCount` is undefined if it is unreadable. */
export function checkUsersFile(path: string, userCount: number | undefined): ProblemDetails[] {
  if (userCount !== undefined && userCount > 0) return []
  const cause = userCount === undefined ? 'cannot be read' : 'has no valid users'
  const text = `the users file ${path} ${cause}, so its access rules reject every password`
  const remedy = 'add users with "htpasswd -B", and make the file readable on every node'
  return [{ code: 'users-file-unusable', subject: path, text, remedy }]
}

export function limitsAddresses(networks: readonly string[]): boolean {
  return networks.length > 0 && !coversAddressFamily(networks)
}
