import type { ConfigOf, Diagnostic } from '../../config/schema/section.ts'
import { items, section } from '../../config/schema/section.ts'
import { hostPattern } from '../../net/http/host-settings.ts'
import { flag } from '../../config/schema/number-fields.ts'
import { text } from '../../config/schema/text-fields.ts'
import { endpointIdError } from '../../net/endpoint-id.ts'

/** In `endpoint`: the label that the asterisk of the host matched. */
export const LABEL = '{1}'

/** Segments that need no escapes in a URL, and that every service reads alike. */
const PATH = /^(?:\/[\w.~@+=,-]*[\w~@+=,-])*\/?$/
const PATH_MAX = 200

const ruleSection = section(
  {
    host: hostPattern({
      required: true,
      help:
        'The host name in the requests, on every port: app.example.com. *.example.com stands for ' +
        'the names directly below example.com; an exact name overrides it.',
    }),
    path: text({
      ifEmpty: 'refused',
      check: pathMistake,
      help:
        'The rule is for this path and those below it, such as /api. The longest path that ' +
        'matches counts. Without it, the rule is for all other paths of the host.',
    }),
    endpoint: text({
      required: true,
      help:
        'The endpoint that gets the requests. {1} stands for the label that the asterisk of the ' +
        'host matched.',
    }),
    tenant: text({
      ifEmpty: 'deliberate',
      help: 'The tenant that the endpoint belongs to. Without it, the request names the tenant.',
    }),
    stripPath: flag({
      help:
        'Whether the service gets requests without path at their beginning. X-Forwarded-Prefix ' +
        'then names it, and redirects get it back.',
    }),
    shareOrigin: flag({
      help:
        'Whether this endpoint may be public while others of the host have sessions of a login ' +
        'or a link. Its pages can then use these sessions.',
    }),
  },
  {
    *check({ host, path, endpoint, tenant, stripPath }) {
      if (stripPath && prefixOf({ path }) === '') {
        yield { at: 'stripPath', text: 'strip_path needs a path' }
      }
      if (!host.startsWith('*') && endpoint.includes(LABEL)) {
        yield { at: 'endpoint', text: `endpoint has ${LABEL}, but host has no asterisk` }
      }
      const error = endpointIdError(endpoint, tenant)
      if (error !== undefined) yield { at: 'endpoint', text: error }
    },
  },
)

/** Host names are normalised (hostPattern). */
export type HostRule = ConfigOf<typeof ruleSection>

/** `proxy.hosts`: endpoints by the host names of their own domains. */
export const hostRules = items(ruleSection, {
  ifEmpty: 'harmless',
  reload: true,
  called: { noun: 'host', by: 'host' },
  help:
    'Endpoints that clients reach at domains of their own. A host without a rule names the ' +
    'endpoint by its first label.',
})

/** The path of a rule without a slash at its end. */
export function prefixOf({ path }: { readonly path: string }): string {
  return path.endsWith('/') ? path.slice(0, -1) : path
}

function pathMistake(path: string): string | undefined {
  if (path.length > PATH_MAX) return `path has more than ${PATH_MAX} characters`
  if (/\/_piko(?:\/|$)/i.test(path)) return 'path must not have the part _piko'
  if (PATH.test(path)) return undefined
  return 'path must be like /api/v1: letters, digits and ._~@+=,-, and no part ends in a dot'
}

/** Rules that cannot stand beside an earlier one of their host. */
export function* clashingRules(rules: readonly HostRule[]): Generator<Diagnostic> {
  for (const rule of rules.filter((each) => prefixOf(each) !== '')) {
    const { host, path, tenant } = rule
    const others = rules.filter((other) => other.host === host)
    if (others.some((other) => other.tenant !== tenant)) {
      yield { at: 'hosts', text: `hosts: the endpoints of ${host} must have the same tenant` }
      return
    }
    const own = prefixOf(rule)
    const isTwin = (other: string): boolean =>
      `${own}/`.toLowerCase().startsWith(`${other}/`.toLowerCase()) && !own.startsWith(other)
    const twin = others.map((other) => prefixOf(other)).find((other) => isTwin(other))
    if (twin === undefined) continue
    yield { at: 'hosts', text: `hosts: ${path} and ${twin} of ${host} differ in case` }
  }
}

/** Rules that no request reaches. */
export function* unreachableRules(rules: readonly HostRule[]): Generator<Diagnostic> {
  const first = new Map<string, HostRule>()
  for (const rule of rules) {
    const place = rule.host + prefixOf(rule)
    const winner = first.get(place)
    if (winner === undefined) first.set(place, rule)
    else {
      const advice =
        `the second rule for ${place} never applies: its requests go to the endpoint ` +
        `${winner.endpoint} of the first`
      yield { at: 'hosts', text: advice }
    }
  }
}

/** Rules whose tenant does not exist. */
export function* foreignTenants(
  rules: readonly HostRule[],
  tenants: readonly { readonly id: string }[],
): Generator<Diagnostic> {
  for (const { host, tenant } of rules) {
    if (tenant === '' || tenants.some(({ id }) => id === tenant)) continue
    yield { at: 'proxy', text: `hosts: the tenant ${tenant} of ${host} is not in upstream.tenants` }
  }
}
