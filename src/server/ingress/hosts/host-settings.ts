import type { ConfigOf, Diagnostic } from '#io/config/schema/section.ts'
import { items, section } from '#io/config/schema/section.ts'
import { hostPattern } from '#io/net/http/host-settings.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { validateEndpointId } from '#io/net/endpoint-id.ts'

/** The placeholder in `endpoint` for the label that the host's wildcard matched. */
export const LABEL_PLACEHOLDER = '{1}'

/**
 * Matches a valid path prefix. Its segments must need no URL escaping, and all services must
 * interpret them the same way.
 */
const PATH_PREFIX_PATTERN = /^(?:\/[\w.~@+=,-]*[\w~@+=,-])*\/?$/
const PATH_LENGTH_MAX = 200

const ruleSection = section(
  {
    host: hostPattern({
      required: true,
      help:
        'Host name to match, on any port, such as app.example.com. *.example.com matches ' +
        'names one level below example.com. An exact name takes precedence over a wildcard.',
    }),
    path: text({
      ifEmpty: 'refused',
      check: validatePath,
      help:
        'Path prefix to match, such as /api. The longest matching prefix wins. A rule ' +
        'without a path matches every path that no other rule for the host matches.',
    }),
    endpoint: text({
      required: true,
      help:
        'Endpoint that receives the requests. If the host has a wildcard, {1} is replaced ' +
        'with the subdomain that the wildcard matched.',
    }),
    tenant: text({
      ifEmpty: 'deliberate',
      help: 'Tenant that owns the endpoint. If unset, the tenant is taken from the request.',
    }),
    stripPath: flag({
      help:
        'Whether to strip the path prefix before forwarding. The prefix is then sent in ' +
        'X-Forwarded-Prefix and added back to redirects.',
    }),
    shareOrigin: flag({
      help:
        'Whether this endpoint may be public even though other endpoints on the same host ' +
        "require a login or a share link. Because they share an origin, this endpoint's " +
        "pages can then access the other endpoints with the visitor's session.",
    }),
  },
  {
    *check({ host, path, endpoint, tenant, stripPath }) {
      if (stripPath && getPathPrefix({ path }) === '') {
        yield { at: 'stripPath', text: 'strip_path is set, but the rule has no path' }
      }
      if (!host.startsWith('*') && endpoint.includes(LABEL_PLACEHOLDER)) {
        yield {
          at: 'endpoint',
          text: `endpoint contains ${LABEL_PLACEHOLDER}, but host has no wildcard (*)`,
        }
      }
      const error = validateEndpointId(endpoint, tenant)
      if (error !== undefined) yield { at: 'endpoint', text: error }
    },
  },
)

/** One rule in `proxy.hosts`. Its host name has already been normalized. */
export type HostRule = ConfigOf<typeof ruleSection>

/** `proxy.hosts`: maps custom domains to endpoints. */
export const hostRules = items(ruleSection, {
  ifEmpty: 'harmless',
  reload: true,
  itemName: { noun: 'host', by: 'host' },
  help:
    'Rules that map custom domains to endpoints. If no rule matches a host, its first DNS ' +
    'label is used as the endpoint ID.',
})

/** Returns a rule's path without the trailing slash. */
export function getPathPrefix({ path }: { readonly path: string }): string {
  return path.endsWith('/') ? path.slice(0, -1) : path
}

function validatePath(path: string): string | undefined {
  if (path.length > PATH_LENGTH_MAX)
    return `path must be at most ${PATH_LENGTH_MAX} characters long`
  if (/\/_piko(?:\/|$)/i.test(path)) return 'path must not contain the segment _piko'
  if (PATH_PREFIX_PATTERN.test(path)) return undefined
  return (
    'path must look like /api/v1: it may contain only letters, digits and ._~@+=,- and no ' +
    'segment may end in a dot'
  )
}

/** Reports path rules that conflict with another rule for the same host. */
export function* findConflictingHostRules(rules: readonly HostRule[]): Generator<Diagnostic> {
  for (const rule of rules.filter((candidate) => getPathPrefix(candidate) !== '')) {
    const { host, path, tenant } = rule
    const sameHostRules = rules.filter((other) => other.host === host)
    if (sameHostRules.some((other) => other.tenant !== tenant)) {
      yield { at: 'hosts', text: `hosts: all rules for ${host} must have the same tenant` }
      return
    }
    const prefix = getPathPrefix(rule)
    const differsOnlyInCase = (other: string): boolean =>
      `${prefix}/`.toLowerCase().startsWith(`${other}/`.toLowerCase()) && !prefix.startsWith(other)
    const conflictingPrefix = sameHostRules
      .map((other) => getPathPrefix(other))
      .find((other) => differsOnlyInCase(other))
    if (conflictingPrefix === undefined) continue
    yield {
      at: 'hosts',
      text:
        `hosts: the paths ${path} and ${conflictingPrefix} on ` +
        `${host} overlap, but differ in case`,
    }
  }
}

/** Reports duplicate rules, which can never match. */
export function* findDuplicateHostRules(rules: readonly HostRule[]): Generator<Diagnostic> {
  const firstRules = new Map<string, HostRule>()
  for (const rule of rules) {
    const hostAndPath = rule.host + getPathPrefix(rule)
    const firstRule = firstRules.get(hostAndPath)
    if (firstRule === undefined) firstRules.set(hostAndPath, rule)
    else {
      const warning =
        `the second rule for ${hostAndPath} never applies: the first rule sends its requests to ` +
        `the endpoint ${firstRule.endpoint}`
      yield { at: 'hosts', text: warning }
    }
  }
}

/** Reports rules whose tenant does not exist. */
export function* findUnknownTenants(
  rules: readonly HostRule[],
  tenants: readonly { readonly id: string }[],
): Generator<Diagnostic> {
  for (const { host, tenant } of rules) {
    if (tenant === '' || tenants.some(({ id }) => id === tenant)) continue
    yield {
      at: 'proxy',
      text:
        `hosts: the rule for ${host} refers to the tenant ${tenant}, which is not in ` +
        'upstream.tenants',
    }
  }
}
