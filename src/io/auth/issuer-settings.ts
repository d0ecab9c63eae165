import { withFileVariant, path } from '../config/schema/file-fields.ts'
import { integer } from '../config/schema/number-fields.ts'
import { type ConfigOf, type Diagnostic, items, list, section } from '../config/schema/section.ts'
import { bearerToken, choice, secret, text, url } from '../config/schema/text-fields.ts'
import { parseHostPattern } from '../net/http/host-pattern.ts'
import { checkCaFile } from '../net/tls/settings.ts'
import { describeError } from '#std/errors.ts'
import { loadRootCas } from './keys/issuer-keys.ts'
import { callerFields, validateCallerSettings } from './caller-settings.ts'
import { fillTemplate, parseTemplate, validateTemplate } from './tokens/claim-template.ts'
import { parseDomainPattern } from '../jwt/claims.ts'
import { validateAdminScope } from './tokens/admin-scopes.ts'

const ISSUERS_MAX = 100

const mappingSection = section(
  {
    claims: list({
      ifEmpty: 'refused',
      isPairs: true,
      help:
        'Claims that a token must have, as in sub: system:serviceaccount:{ns}:{name}. A ' +
        'placeholder captures part of the value, and a trailing * matches any suffix. ' +
        '*@example.com matches every address in that domain.',
    }),
    account: text({
      ifEmpty: 'deliberate',
      check: (claim) =>
        /[{}*]/.test(claim) ? 'account must be the name of a claim, such as email' : undefined,
      help:
        "Claim that names the user's account, such as email or sub. The token may listen on " +
        'and connect to public-<account>--* and private-<account>--*. An email address must ' +
        'be verified.',
    }),
    listen: list({
      ifEmpty: 'harmless',
      help: 'Endpoints that the token may listen on, as in {ns}--{name}.',
    }),
    connect: list({
      ifEmpty: 'harmless',
      help: 'Endpoints that the token may send requests to, as in {ns}--*.',
    }),
    hosts: list({
      ifEmpty: 'harmless',
      help: "Hosts that the token's listeners may claim, as in {name}.example.com.",
    }),
    admin: choice(['none', 'read', 'write'], {
      help: 'The level of access that the token has on the admin port.',
    }),
    adminScopes: list({
      ifEmpty: 'harmless',
      of: text({ ifEmpty: 'harmless', check: validateAdminScope, help: 'A scope.' }),
      help:
        'Scopes that the token has on the admin port, such as device:read. With tenant, they ' +
        "apply only to that tenant's objects. Cannot be combined with admin.",
    }),
    tenant: text({
      ifEmpty: 'deliberate',
      help:
        'Tenant that the token is restricted to. Has the same ' +
        'effect as the piko.tenant_id claim.',
    }),
  },
  {
    *check({ claims, listen, connect, hosts, tenant, admin, adminScopes }) {
      if (admin !== 'none' && adminScopes.length > 0)
        yield { at: 'admin_scopes', text: 'set either admin or admin_scopes, not both' }
      if (claims.length === 0) yield { at: 'claims', text: "missing claims; sub: '*' matches all" }
      const patterns = claims.map((pair) => parseCondition(pair)[1])
      if (claims.some((pair) => parseCondition(pair).includes(''))) {
        yield { at: 'claims', text: 'each of the claims needs a name and a value: sub: ci' }
      }
      const placeholders = patterns.flatMap((pattern) => parseTemplate(pattern).names)
      const templates = { claims: patterns, listen, connect, hosts, tenant: [tenant] }
      for (const [at, sources] of Object.entries(templates)) {
        for (const template of sources) {
          const error = validateMappingTemplate(template, at, placeholders)
          if (error !== undefined) yield { at, text: `${template} ${error}` }
        }
      }
    },
  },
)

export type MappingConfig = ConfigOf<typeof mappingSection>

const issuerSection = section(
  {
    issuer: text({
      required: true,
      help:
        "Value of the iss claim in this issuer's tokens. Without jwks_url, the keys are " +
        'located through OIDC discovery.',
    }),
    audience: text({ required: true, help: 'Audience that the aud claim must contain.' }),
    clientId: text({
      ifEmpty: 'harmless',
      help:
        'Id of the public OAuth client that "piko login" uses. The node publishes it without ' +
        'authentication. Only read in upstream.auth, where one issuer can have it.',
    }),
    ...withFileVariant(
      'clientSecret',
      secret({
        ifEmpty: 'harmless',
        help:
          'Secret of the public OAuth client, which Google requires of desktop apps. The node ' +
          "publishes it without authentication, so never use a web application's secret.",
      }),
    ),
    callbackPort: integer({
      default: 0,
      min: 0,
      max: 65_535,
      help:
        'Loopback port in the redirect URI of "piko login", for providers that require a ' +
        'fixed one. With 0, the CLI picks a free port.',
    }),
    scopes: list({
      ifEmpty: 'harmless',
      help:
        'Scopes that "piko login" requests. Defaults to openid, profile, email and ' +
        'offline_access.',
    }),
    jwksUrl: url({
      ifEmpty: 'harmless',
      schemes: ['https', 'http', 'file'],
      help: "URL of the issuer's key set (JWKS), used instead of discovery: https, http or file.",
    }),
    rootCas: path({
      ifEmpty: 'harmless',
      followsFile: true,
      help:
        'PEM file of CA certificates to trust when fetching ' +
        'the keys, instead of the system CAs.',
    }),
    ...withFileVariant(
      'token',
      bearerToken({
        help:
          'Bearer token for fetching the keys. It is only sent to the origin of jwks_url or ' +
          'issuer.',
      }),
    ),
    ...callerFields,
    mappings: items(mappingSection, {
      ifEmpty: 'harmless',
      help:
        'Rules that map token claims to permissions. The first match wins; a token that ' +
        'matches none has no permissions.',
    }),
  },
  {
    *check(settings) {
      const { issuer, jwksUrl, token, mappings } = settings
      yield* validateCallerSettings(settings)
      if (settings.clientId === '' && settings.scopes.length > 0)
        yield { at: 'scopes', text: 'scopes needs client_id' }
      if (settings.clientId === '' && settings.clientSecret.isSet)
        yield { at: 'client_secret', text: 'client_secret needs client_id' }
      if (settings.clientId === '' && settings.callbackPort !== 0)
        yield { at: 'callback_port', text: 'callback_port needs client_id' }
      if (settings.clientId !== '' && !isDiscoverable(issuer))
        yield { at: 'client_id', text: 'client_id needs an issuer that is an https or http URL' }
      if (mappings.length === 0) yield 'missing mappings: its tokens would permit nothing'
      if (jwksUrl === '' && !isDiscoverable(issuer)) {
        const hint = 'must be an https or http URL without user and query, or set jwks_url'
        yield { at: 'issuer', text: `issuer ${hint}` }
      } else if (token.isSet && new URL(jwksUrl || issuer).protocol !== 'https:') {
        yield 'the token for the keys is only sent over https'
      }
      if (jwksUrl !== '' && new URL(jwksUrl).password !== '') {
        yield { at: 'jwks_url', text: 'jwks url cannot hold a password' }
      }
    },
    checkFiles: ({ rootCas }) => checkRootCas(rootCas),
  },
)

/** Also parses each certificate, because `loadRootCas` silently stops at a corrupt one. */
function checkRootCas(file: string): Diagnostic[] {
  const errors = [...checkCaFile(file, 'root_cas')]
  try {
    if (file !== '' && errors.length === 0) loadRootCas(file)
    return errors
  } catch (error) {
    return [{ at: 'root_cas', text: `root cas ${describeError(error)}` }]
  }
}

export type IssuerConfig = ConfigOf<typeof issuerSection>

/**
 * `auth.issuers`: third-party issuers whose tokens are accepted, such as Kubernetes or a CI
 * service.
 */
export const issuerItems = items(issuerSection, {
  ifEmpty: 'deliberate',
  itemName: { noun: 'issuer', by: 'issuer' },
  help:
    "Issuers of workload tokens, such as Kubernetes or a CI service. The issuer's " +
    '"mappings" determine a token\'s permissions; the token\'s piko claim is ignored. ' +
    'Issuers can be combined with the other verification keys.',
})

/**
 * Checks that a port's issuers are unique and differ from `localIssuer`, the port's `auth.issuer`
 * setting.
 */
export function* validateIssuers(
  issuers: readonly IssuerConfig[],
  localIssuer: string,
): Generator<Diagnostic> {
  if (issuers.length > ISSUERS_MAX) yield { at: 'issuers', text: `over ${ISSUERS_MAX} issuers` }
  if (issuers.filter(({ clientId }) => clientId !== '').length > 1)
    yield { at: 'issuers', text: 'only one issuer can have a client_id' }
  const seenIssuers = new Set([localIssuer])
  for (const { issuer } of issuers) {
    if (seenIssuers.has(issuer))
      yield { at: 'issuers', text: `the issuer ${issuer} is defined twice` }
    seenIssuers.add(issuer)
  }
}

/** Splits `name: pattern` into its two parts. Both may contain colons, as in `cognito:groups`. */
export function parseCondition(pair: string): [claim: string, pattern: string] {
  const at = pair.indexOf(': ')
  return at < 0 ? [pair, ''] : [pair.slice(0, at), pair.slice(at + 2)]
}

function isDiscoverable(issuer: string): boolean {
  return /^https?:\/\/[^?#@]+$/.test(issuer) && URL.canParse(issuer)
}

function validateMappingTemplate(
  source: string,
  at: string,
  placeholders: readonly string[],
): string | undefined {
  const template = parseTemplate(source)
  const unknownPlaceholder = template.names.find((name) => !placeholders.includes(name))
  if (unknownPlaceholder !== undefined)
    return `has {${unknownPlaceholder}}, which none of the claims has`
  const error = validateTemplate(template)
  if (error !== undefined) return error
  if (at === 'claims' && template.names.length === 0 && parseDomainPattern(source)) return undefined
  const example = fillTemplate(template, new Map(placeholders.map((name) => [name, 'a'])))
  if (at === 'tenant') return /^[\w.-]*$/.test(example) ? undefined : 'is not the id of a tenant'
  if (at !== 'hosts') return example.slice(0, -1).includes('*') ? 'has * before its end' : undefined
  return example === '*' || parseHostPattern(example) !== undefined ? undefined : 'is not a host'
}
