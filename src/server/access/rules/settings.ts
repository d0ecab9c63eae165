import { readUsersFile } from '../../../auth/users-file.ts'
import type { IfEmpty } from '../../../config/schema/field.ts'
import { path } from '../../../config/schema/file-fields.ts'
import type { YamlName } from '../../../config/schema/names.ts'
import { flag } from '../../../config/schema/number-fields.ts'
import type { ConfigOf, Diagnostic, List } from '../../../config/schema/section.ts'
import { childrenOf, items, list, section } from '../../../config/schema/section.ts'
import { choice, text, url } from '../../../config/schema/text-fields.ts'
import { networks } from '../../../net/limits/settings.ts'
import { conditionsOf, pairMistake } from './claim-conditions.ts'
import { prefixError } from '../../../http/request-path.ts'
import { endpointPatternError, tenantPatternError } from './rule-patterns.ts'

/** The words of `allow`. */
export const ADMISSIONS = ['public', 'token', 'login', 'oauth', 'basic', 'forward'] as const
export type Admission = (typeof ADMISSIONS)[number]

const RATE = /^([1-9]\d{0,8})\/([smh])$/
const WINDOWS_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000 }

const PASSED_MAX = 16

/** Headers that Piko writes itself, or that say how a message is framed and carried. */
const NOT_PASSED = new RegExp(
  '^(x-pi[kc]o-.*|x-forwarded-(for|host|proto|user|email|groups)|x-request-id|cdn-loop|host|' +
    'content-.*|transfer-encoding|trailer|te|expect|connection|upgrade|keep-alive|' +
    '(proxy|sec-websocket)-.*|http2-settings)$',
  'i',
)

/** RFC 6749 §3.3 */
const SCOPE = /^[\x21\x23-\x5b\x5d-\x7e]+$/

/** Claims with the values that count, as `conditionsOf` reads them. */
export function claimList(ifEmpty: IfEmpty, help: string): List<string> {
  const of = text({
    ifEmpty: 'refused',
    help: 'A claim and a value.',
    allowed: 'name: value',
    check: pairMistake,
  })
  return list({ ifEmpty, of, isPairs: true, hasLists: true, help })
}

const ruleFields = {
  endpoint: text({
    required: true,
    ifEmpty: 'refused',
    allowed: 'the id of one endpoint, or a pattern such as wiki-*',
    check: endpointPatternError,
    help: 'Endpoints that the rule is for, in any case; * stands for any characters.',
  }),
  tenant: text({
    ifEmpty: 'refused',
    allowed: 'the id of one tenant, or a pattern such as acme-*',
    check: tenantPatternError,
    help:
      'The tenant of these endpoints; * stands for any characters. A rule without it matches no ' +
      'endpoint of a tenant.',
  }),
  path: text({
    ifEmpty: 'refused',
    help: 'The rule is for this path and those below it, such as /api. Without it, for all.',
    check: prefixError,
  }),
  allow: list<Admission>({
    ifEmpty: 'harmless',
    of: choice<Admission>(ADMISSIONS, { help: 'A way to be admitted.' }),
    help:
      'Who is admitted; one of them is enough, and an empty list admits nobody. public: ' +
      'everybody. token: a token of proxy.auth. login: a browser that logged in at proxy.login. ' +
      'oauth: an access token of that provider. basic: a password of users_file. forward: ' +
      'whoever forward_url accepts.',
  }),
  claims: claimList(
    'refused',
    'Claims that the caller must have, as in {groups: [ops, dev]}: each of the claims, with ' +
      'one of its values. realm_access/roles is a nested claim, and *@example.com stands for ' +
      'the addresses of a domain. As a flag, repeat it for each value: groups: ops.',
  ),
  networks: networks({
    ifEmpty: 'refused',
    help: 'Addresses or networks (10.0.0.0/8) that the client must be in. Without them, any.',
  }),
  rate: text({
    ifEmpty: 'refused',
    allowed: 'a number of requests per second, minute or hour: 100/s, 600/m, 1000/h',
    help:
      'Requests that each node admits by this rule to one endpoint, from all callers together. ' +
      'Further ones get a 429.',
    check: (rate) => (rate === '' || RATE.test(rate) ? undefined : 'rate is not a rate'),
  }),
  preflight: flag({
    help: 'Whether CORS preflights, which never have credentials, reach the service.',
  }),
  usersFile: path({
    ifEmpty: 'harmless',
    help: 'For basic: a file of users, as htpasswd -B writes it.',
  }),
  forwardUrl: url({
    ifEmpty: 'harmless',
    help: 'For forward: the URL that is asked about each request.',
  }),
  forwardHeaders: list({
    ifEmpty: 'harmless',
    of: text({ ifEmpty: 'refused', help: 'The name of a header.', check: passedHeaderMistake }),
    help:
      "For forward: headers of the server's response that the service gets, such as " +
      'Authorization. Those of the client with these names are removed.',
  }),
  audiences: list({
    ifEmpty: 'harmless',
    help: "For oauth: audiences that count beside the endpoint's URL.",
  }),
  scopes: list({
    ifEmpty: 'refused',
    of: text({
      ifEmpty: 'refused',
      help: 'A scope.',
      check: (scope) => (SCOPE.test(scope) ? undefined : 'not a scope'),
    }),
    help: 'For oauth: scopes that the token must have, all of them.',
  }),
}

const PRINTED_BY_0_3 =
  'endpoint tenant path allow claims networks rate preflight ' +
  'users_file forward_url audiences scopes'

/** One rule of `proxy.access`. Its values are plain JSON. */
export const accessRuleSection = section(ruleFields, {
  printedKeys: PRINTED_BY_0_3.split(' '),
  check: (rule) => ruleMistakes(rule),
  *advise({ endpoint }) {
    if (!/[\s;|]/.test(endpoint)) return
    const remedy = 'for several, write one rule for each'
    yield { at: 'endpoint', text: `endpoint matches the one id "${endpoint}"; ${remedy}` }
  },
  *checkFiles({ usersFile }) {
    if (usersFile === '') return
    for (const mistake of readUsersFile(usersFile).mistakes)
      yield { at: 'usersFile', text: mistake }
  },
})

type RuleFields = typeof ruleFields
type RuleValues = { readonly [Key in keyof RuleFields]: ConfigOf<RuleFields[Key]> }

/** The endpoints of a rule, as patterns. */
export type RuleReach = Pick<RuleValues, 'endpoint' | 'tenant'>

export type AccessRule = RuleValues & {
  /** Set for a stored rule that this node refuses: it admits nobody to `closes`. */
  readonly invalid?: {
    readonly name: string
    readonly reason: string
    readonly closes: readonly RuleReach[]
  }
}

/** The endpoints that a rule decides over. */
export function reachOf(rule: AccessRule): readonly RuleReach[] {
  return rule.invalid?.closes ?? [rule]
}

/** `proxy.access` */
export const accessSetting = items(accessRuleSection, {
  ifEmpty: 'deliberate',
  reload: true,
  called: { noun: 'endpoint', by: 'endpoint' },
  help:
    'Who may call which endpoint. The first rule that matches the endpoint, its tenant and the ' +
    'path decides; without one, proxy.auth does.',
})

type RuleSettings = Pick<AccessRule, 'endpoint' | 'allow'> & {
  readonly [Key in Exclude<keyof RuleValues, 'claims'> as YamlName<Key>]?: AccessRule[Key]
} & { readonly claims?: Readonly<Record<string, readonly string[]>> }

/** A rule as a file has it, without the optional settings that are empty. */
export function ruleSettings(rule: AccessRule): RuleSettings {
  const entries = childrenOf(accessRuleSection).flatMap(({ key, name }): [string, unknown][] => {
    const value = rule[key as keyof RuleValues]
    const isSet = typeof value === 'boolean' ? value : value.length > 0
    if (!isSet && key !== 'endpoint' && key !== 'allow') return []
    if (key !== 'claims') return [[name, value]]
    const claims = conditionsOf(rule.claims).map((claim) => [claim.name, claim.values] as const)
    return [[name, Object.fromEntries(claims)]]
  })
  return Object.fromEntries(entries) as RuleSettings
}

/** Undefined: no limit. */
export function rateOf({
  rate,
}: Pick<AccessRule, 'rate'>): { requests: number; windowMs: number } | undefined {
  const [, requests, unit = ''] = RATE.exec(rate) ?? []
  const windowMs = WINDOWS_MS[unit]
  return windowMs === undefined ? undefined : { requests: Number(requests), windowMs }
}

function passedHeaderMistake(name: string): string | undefined {
  if (!/^[a-z\d][a-z\d-]{0,99}$/i.test(name)) return 'not the name of a header'
  return NOT_PASSED.test(name) ? `${name} is set by Piko itself` : undefined
}

function* ruleMistakes(rule: AccessRule): Generator<Diagnostic> {
  const { allow, claims, usersFile, forwardUrl, forwardHeaders, audiences, scopes } = rule
  const owned = [
    ['basic', 'users_file', usersFile !== ''],
    ['forward', 'forward_url', forwardUrl !== ''],
    ['forward', 'forward_headers', forwardHeaders.length > 0],
    ['oauth', 'audiences', audiences.length > 0],
    ['oauth', 'scopes', scopes.length > 0],
  ] as const
  for (const [way, at, isSet] of owned) {
    const isAllowed = allow.includes(way)
    if (isSet && !isAllowed) yield { at, text: `${at} is for ${way}, which is not in allow` }
    const isNeeded = at === 'users_file' || at === 'forward_url'
    if (!isSet && isAllowed && isNeeded) yield { at: 'allow', text: `${way} needs ${at}` }
  }
  if (forwardHeaders.length > PASSED_MAX) {
    yield { at: 'forward_headers', text: `forward_headers has more than ${PASSED_MAX} names` }
  }
  if (!allow.includes('public')) return
  if (allow.length > 1) yield { at: 'allow', text: 'public admits everybody: list nothing else' }
  if (claims.length > 0) yield { at: 'claims', text: 'public asks nobody for claims' }
}
