import { readUsersFile } from '#io/auth/users-file.ts'
import type { IfEmpty } from '#io/config/schema/field.ts'
import { path } from '#io/config/schema/file-fields.ts'
import type { YamlName } from '#io/config/schema/names.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import type { ConfigOf, Diagnostic, List } from '#io/config/schema/section.ts'
import { getChildren, items, list, section } from '#io/config/schema/section.ts'
import { choice, text, url } from '#io/config/schema/text-fields.ts'
import { cidrList } from '#io/net/limits/settings.ts'
import { parseClaimConditions, validateClaimPair } from './claim-conditions.ts'
import { validatePathPrefix } from '#core/http/request-path.ts'
import { validateEndpointPattern, validateTenantPattern } from './rule-patterns.ts'

/** The access methods that a rule's `allow` setting can list. */
export const ACCESS_METHOD_NAMES = [
  'public',
  'token',
  'login',
  'oauth',
  'basic',
  'forward',
] as const
export type AccessMethodName = (typeof ACCESS_METHOD_NAMES)[number]

const RATE_PATTERN = /^([1-9]\d{0,8})\/([smh])$/
const WINDOWS_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000 }

const FORWARD_HEADERS_MAX = 16

/**
 * Headers that `forward_headers` may not list: those that Piko sets, and framing and hop-by-hop
 * headers.
 */
const RESERVED_HEADERS = new RegExp(
  '^(x-pi[kc]o-.*|x-forwarded-(for|host|proto|user|email|groups)|x-request-id|cdn-loop|host|' +
    'content-.*|transfer-encoding|trailer|te|expect|connection|upgrade|keep-alive|' +
    '(proxy|sec-websocket)-.*|http2-settings)$',
  'i',
)

/** Matches a valid OAuth scope (RFC 6749 §3.3). */
const SCOPE_PATTERN = /^[\x21\x23-\x5b\x5d-\x7e]+$/

/**
 * Declares a setting that lists claims and their accepted values, in the format that
 * `parseClaimConditions` reads.
 */
export function claimList(ifEmpty: IfEmpty, help: string): List<string> {
  const itemField = text({
    ifEmpty: 'refused',
    help: 'A claim name and an accepted value.',
    allowed: 'name: value',
    check: validateClaimPair,
  })
  return list({ ifEmpty, of: itemField, isPairs: true, hasLists: true, help })
}

const ruleFields = {
  endpoint: text({
    required: true,
    ifEmpty: 'refused',
    allowed: 'the id of one endpoint, or a pattern such as wiki-*',
    check: validateEndpointPattern,
    help: 'Endpoints that the rule applies to (case-insensitive); * matches any characters.',
  }),
  tenant: text({
    ifEmpty: 'refused',
    allowed: 'the id of one tenant, or a pattern such as acme-*',
    check: validateTenantPattern,
    help:
      'Tenant that owns the endpoints; * matches any characters. A rule without a tenant ' +
      "does not match a tenant's endpoint, except a restrictive rule for the endpoint * on a " +
      'node without proxy.auth.',
  }),
  path: text({
    ifEmpty: 'refused',
    help:
      'Path prefix that the rule applies to, such as /api. By default the rule applies to ' +
      'all paths.',
    allowed: 'a decoded prefix such as "/my docs", with no space at either end of a segment',
    check: validatePathPrefix,
  }),
  allow: list<AccessMethodName>({
    ifEmpty: 'harmless',
    of: choice<AccessMethodName>(ACCESS_METHOD_NAMES, { help: 'An access method.' }),
    help:
      'Allowed access methods. Any one of them grants access, and an empty list denies ' +
      'everyone. public: everyone. token: a token that proxy.auth accepts. login: a browser ' +
      'logged in through proxy.login. oauth: an access token from the proxy.login provider. ' +
      'basic: a password from users_file. forward: anyone that the auth server at ' +
      'forward_url accepts.',
  }),
  claims: claimList(
    'refused',
    'Claims that the caller must have, such as {groups: [ops, dev]}. For each listed claim, ' +
      'the caller must have at least one of the listed values. Use a path such as ' +
      'realm_access/roles for a nested claim. *@example.com matches all addresses in a domain. ' +
      'Required with login and oauth; {iss: <issuer>} admits all users of the provider. ' +
      'On the command line, repeat the flag for each value, as in "groups: ops".',
  ),
  networks: cidrList({
    ifEmpty: 'refused',
    help:
      'Client IP allowlist: addresses or CIDR ranges (10.0.0.0/8). By default any address is ' +
      'allowed.',
  }),
  rate: text({
    ifEmpty: 'refused',
    allowed: 'a number of requests per second, minute or hour: 100/s, 600/m, 1000/h',
    help:
      'Rate limit for the requests that this rule allows. It applies per node and per ' +
      'endpoint, and all callers share it. Excess requests get a 429.',
    check: (rate) => (rate === '' || RATE_PATTERN.test(rate) ? undefined : 'rate is not a rate'),
  }),
  preflight: flag({
    help:
      'Whether to forward CORS preflight requests, which never ' +
      'carry credentials, to the service.',
  }),
  usersFile: path({
    ifEmpty: 'harmless',
    help: 'Path to an htpasswd file, as written by htpasswd -B. Used by the "basic" method.',
  }),
  forwardUrl: url({
    ifEmpty: 'harmless',
    help: 'URL of the auth server that checks each request. Used by the "forward" method.',
  }),
  forwardHeaders: list({
    ifEmpty: 'harmless',
    of: text({ ifEmpty: 'refused', help: 'A header name.', check: validateForwardHeader }),
    help:
      "Headers to copy from the auth server's response into the request to the service, such " +
      'as Authorization. Client headers with these names are removed. Used by the "forward" ' +
      'method.',
  }),
  audiences: list({
    ifEmpty: 'harmless',
    help:
      "Token audiences to accept in addition to the endpoint's " +
      'URL. Used by the "oauth" method.',
  }),
  scopes: list({
    ifEmpty: 'refused',
    of: text({
      ifEmpty: 'refused',
      help: 'A scope.',
      check: (scope) => (SCOPE_PATTERN.test(scope) ? undefined : 'not a scope'),
    }),
    help: 'Required scopes; the token must have all of them. Used by the "oauth" method.',
  }),
}

const KEYS_PRINTED_BY_V0_3 =
  'endpoint tenant path allow claims networks rate preflight ' +
  'users_file forward_url audiences scopes'

/** One rule in `proxy.access`. Its values are plain JSON. */
export const accessRuleSection = section(ruleFields, {
  printedKeys: KEYS_PRINTED_BY_V0_3.split(' '),
  check: (rule) => validateRule(rule),
  *getWarning({ endpoint }) {
    if (!/[\s;|]/.test(endpoint)) return
    const fixHint = 'to match several endpoints, write a separate rule for each'
    yield { at: 'endpoint', text: `endpoint "${endpoint}" is treated as a single id; ${fixHint}` }
  },
  *checkFiles({ usersFile }) {
    if (usersFile === '') return
    for (const error of readUsersFile(usersFile).errors) yield { at: 'users_file', text: error }
  },
  *getFileWarnings({ usersFile }) {
    if (usersFile === '' || readUsersFile(usersFile).hashes?.size !== 0) return
    yield { at: 'users_file', text: `${usersFile} has no users; add one with htpasswd -B` }
  },
})

type RuleFields = typeof ruleFields
type RuleValues = { readonly [Key in keyof RuleFields]: ConfigOf<RuleFields[Key]> }

/** The endpoint and tenant patterns that a rule applies to. */
export type RuleScope = Pick<RuleValues, 'endpoint' | 'tenant'>

export type AccessRule = RuleValues & {
  /** Denies TCP and TLS connections. Set on the built-in rule by `sharing.http_only`. */
  readonly isHttpOnly?: boolean
  /** Names the restriction that an implied rule follows from (see ImpliedRules). */
  readonly impliedBy?: string
  /**
   * Set for a stored rule that this node considers invalid, and for a rule that was written for a
   * deleted tenant. All access to the endpoints in `deniedScopes` is denied.
   */
  readonly invalid?: {
    /** The name under which the rule is reported as a problem. */
    readonly name?: string
    readonly reason: string
    readonly isInherited?: true
    readonly deniedScopes: readonly RuleScope[]
  }
}

/** Returns the endpoint patterns that a rule applies to. */
export function getRuleScopes(rule: AccessRule): readonly RuleScope[] {
  return rule.invalid?.deniedScopes ?? [rule]
}

/** The `proxy.access` setting. */
export const accessSetting = items(accessRuleSection, {
  ifEmpty: 'deliberate',
  reload: true,
  itemName: { noun: 'endpoint', by: 'endpoint' },
  help:
    'Access rules for endpoints. The first rule that matches the endpoint, tenant and path ' +
    'applies. If none matches, proxy.auth applies.',
})

type RuleSettings = Pick<AccessRule, 'endpoint' | 'allow'> & {
  readonly [Key in Exclude<keyof RuleValues, 'claims'> as YamlName<Key>]?: AccessRule[Key]
} & { readonly claims?: Readonly<Record<string, readonly string[]>> }

/** Converts a rule to its config file form, omitting empty optional settings. */
export function toRuleSettings(rule: AccessRule): RuleSettings {
  const entries = getChildren(accessRuleSection).flatMap(({ key, name }): [string, unknown][] => {
    const value = rule[key as keyof RuleValues]
    const isSet = typeof value === 'boolean' ? value : value.length > 0
    if (!isSet && key !== 'endpoint' && key !== 'allow') return []
    if (key !== 'claims') return [[name, value]]
    const claims = parseClaimConditions(rule.claims).map(
      (claim) => [claim.name, claim.values] as const,
    )
    return [[name, Object.fromEntries(claims)]]
  })
  return Object.fromEntries(entries) as RuleSettings
}

/** Parses a rule's rate limit. Returns undefined if it has none. */
export function parseRate({
  rate,
}: Pick<AccessRule, 'rate'>): { requests: number; windowMs: number } | undefined {
  const [, requests, unit = ''] = RATE_PATTERN.exec(rate) ?? []
  const windowMs = WINDOWS_MS[unit]
  return windowMs === undefined ? undefined : { requests: Number(requests), windowMs }
}

function validateForwardHeader(name: string): string | undefined {
  if (!/^[a-z\d][a-z\d-]{0,99}$/i.test(name)) return 'not the name of a header'
  return RESERVED_HEADERS.test(name) ? `${name} is set by Piko itself` : undefined
}

function* validateRule(rule: AccessRule): Generator<Diagnostic> {
  const { allow, claims, usersFile, forwardUrl, forwardHeaders, audiences, scopes } = rule
  const methodSettings = [
    ['basic', 'users_file', usersFile !== ''],
    ['forward', 'forward_url', forwardUrl !== ''],
    ['forward', 'forward_headers', forwardHeaders.length > 0],
    ['oauth', 'audiences', audiences.length > 0],
    ['oauth', 'scopes', scopes.length > 0],
  ] as const
  for (const [methodName, settingName, isSet] of methodSettings) {
    const isAllowed = allow.includes(methodName)
    if (isSet && !isAllowed)
      yield { at: settingName, text: `${settingName} is for ${methodName}, which is not in allow` }
    const isRequired = settingName === 'users_file' || settingName === 'forward_url'
    if (!isSet && isAllowed && isRequired) {
      const message = `a rule that allows "${methodName}" must also set "${settingName}"`
      yield { at: 'allow', text: message }
    }
  }
  if (forwardHeaders.length > FORWARD_HEADERS_MAX) {
    yield {
      at: 'forward_headers',
      text: `forward_headers has more than ${FORWARD_HEADERS_MAX} names`,
    }
  }
  const providerMethod = allow.find((method) => method === 'login' || method === 'oauth')
  if (providerMethod !== undefined && claims.length === 0) {
    yield {
      at: 'allow',
      text:
        `a rule that allows "${providerMethod}" must also set "claims", or anyone with an ` +
        "account at the provider would get in; add a claim such as 'email: *@example.com', or " +
        "'iss: <the provider's issuer>' to admit all of its users",
    }
  }
  if (!allow.includes('public')) return
  if (allow.length > 1) yield { at: 'allow', text: 'public admits everybody: list nothing else' }
  if (claims.length > 0) yield { at: 'claims', text: 'public asks nobody for claims' }
}
