import { withFileVariant } from '../config/schema/file-fields.ts'
import { bytes, duration, flag, integer } from '../config/schema/number-fields.ts'
import {
  type ConfigOf,
  type Diagnostic,
  items,
  list,
  section,
  type Section,
} from '../config/schema/section.ts'
import { sharedSecret, text, url } from '../config/schema/text-fields.ts'
import { hostPattern } from '../net/http/host-settings.ts'
import { toError } from '#std/errors.ts'
import { issuerItems, validateIssuers } from './issuer-settings.ts'
import { parseJwks, readJwksFile, withoutShortKeys } from './keys/jwks-document.ts'
import {
  parseEcdsaKeys,
  describeTooShort,
  isPublicKey,
  PUBLIC_KEY_AS_SECRET_ERROR,
  parseRsaKeys,
  type VerificationKey,
} from './keys/verification-key.ts'
import { parseDomain } from '../net/http/host-pattern.ts'
import { isTenantId } from '../net/endpoint-id.ts'

const jwksSection = section(
  {
    endpoint: url({
      ifEmpty: 'deliberate',
      schemes: ['https', 'http', 'file'],
      help:
        'URL of a key set (JWKS) for verifying tokens: https, http or file. Cannot be ' +
        'combined with other keys.',
      check: (endpoint) =>
        endpoint !== '' && new URL(endpoint).password !== ''
          ? 'endpoint cannot hold a password'
          : undefined,
    }),
    cacheTtlMs: duration({
      default: '1h',
      help:
        'How long the key set is cached before it is refreshed. A token with an unknown key ' +
        'id triggers an immediate refresh, at most every 5s. 0 means 1h.',
    }),
    timeoutMs: duration({
      default: '10s',
      help: 'Timeout for loading the key set. 0 means 10s.',
    }),
  },
  { ifEmpty: 'deliberate' },
)

const authFields = {
  ...withFileVariant(
    'hmacSecretKey',
    sharedSecret({
      followsFile: true,
      help: 'Secret for verifying tokens signed with HS256, HS384 or HS512.',
    }),
  ),
  ...withFileVariant(
    'rsaPublicKey',
    text({
      ifEmpty: 'deliberate',
      followsFile: true,
      help: 'PEM public keys for verifying tokens signed with RS256, RS384 or RS512.',
    }),
  ),
  ...withFileVariant(
    'ecdsaPublicKey',
    text({
      ifEmpty: 'deliberate',
      followsFile: true,
      help: 'PEM public keys for verifying tokens signed with ES256, ES384 or ES512.',
    }),
  ),
  minKeyBytes: integer({
    ifEmpty: 'deliberate',
    min: 0,
    max: 1_024,
    help:
      'Minimum length of HMAC keys in bytes, including keys in a JWKS. RFC 7518 requires 32. ' +
      'If set to 0, keys shorter than 32 bytes are accepted with a warning.',
  }),
  audience: text({
    ifEmpty: 'deliberate',
    help: "Audience that a token's aud claim must contain.",
  }),
  issuer: text({ ifEmpty: 'deliberate', help: "Issuer that a token's iss claim must match." }),
  leewayMs: duration({
    default: '0',
    max: '10m',
    help:
      'Allowed clock skew: a token is accepted this long before its nbf time and this long ' +
      'after its exp time. Also applies to tokens from the OIDC provider used for login and ' +
      'OAuth. For ID tokens, the allowed skew is at least 30s.',
  }),
  requireEndpoints: flag({
    ifEmpty: 'deliberate',
    help:
      'Deny all endpoints to tokens whose piko.endpoints claim is missing or empty. By ' +
      'default, these tokens can access all endpoints.',
  }),
  disableDisconnectOnExpiry: flag({
    help: 'Keep a tunnel open after its token expires.',
  }),
  jwks: jwksSection,
  issuers: issuerItems,
}

const HELP = 'Token (JWT) authentication for this port. If no key is set, no token is required.'

/** How a port or tenant verifies tokens. If no key is set, no token is required. */
export type AuthConfig = ConfigOf<Section<typeof authFields>>

export const authSection = section(authFields, {
  ifEmpty: 'deliberate',
  help: HELP,
  check: validateAuth,
  checkFiles: validateKeySetFiles,
})

const limitsSection = section({
  endpoints: integer({
    ifEmpty: 'deliberate',
    min: 0,
    help: "Maximum number of the tenant's endpoints per node. 0 is unlimited.",
  }),
  connections: integer({
    ifEmpty: 'deliberate',
    min: 0,
    help: "Maximum number of the tenant's tunnels per node. 0 is unlimited.",
  }),
  requestsInFlight: integer({
    ifEmpty: 'deliberate',
    min: 0,
    help:
      "Maximum number of the tenant's in-flight requests and connections per node. 0 is " +
      'unlimited.',
  }),
  bytesPerSecond: bytes({
    ifEmpty: 'deliberate',
    help:
      "The tenant's bandwidth limit per node, in bytes per second. It covers all requests, " +
      'responses and connections, in both directions. Traffic is throttled when it exceeds ' +
      'the limit. 0 is unlimited.',
  }),
})

const EMPTY_TENANT_AUTH = 'auth needs a key, a JWKS or an issuer, or must be omitted'

/** The settings of one tenant. */
export const tenantSection = section(
  {
    id: text({
      ifEmpty: 'harmless',
      help: 'Tenant id, which listeners and clients send as x-piko-tenant-id.',
      check: (id) => (isTenantId(id) ? undefined : 'id may have up to 64 of A-Z a-z 0-9 . _ -'),
    }),
    auth: section(authFields, {
      ...authSection.options,
      isOmitted: (auth) => !isAuthEnabled(auth),
      help:
        "The tenant's own keys. If this section is omitted, the tenant's tokens are signed with " +
        'the keys of upstream.auth and proxy.auth, and must name the tenant in piko.tenant_id.',
    }),
    domains: list({
      ifEmpty: 'harmless',
      help:
        "Domains whose subdomains route to the tenant's endpoints. With acme.example.com in " +
        'the list, a request for orders.acme.example.com reaches the endpoint orders.',
    }),
    hosts: list({
      ifEmpty: 'harmless',
      of: hostPattern({ ifEmpty: 'harmless', help: 'A host.' }),
      help:
        "Custom domains that the tenant's listeners may claim, such as app.acme.com or " +
        "*.acme.com. The listener's token must also allow the domain. If the list is empty, " +
        'listeners cannot claim any domain.',
    }),
    limits: limitsSection,
  },
  {
    *check({ id, auth }, isPresent) {
      if (id === '') yield { at: 'id', text: 'missing tenant id' }
      // A key that came from an unset variable must not yield a tenant without keys.
      if (isPresent('auth') && !isAuthEnabled(auth)) yield { at: 'auth', text: EMPTY_TENANT_AUTH }
    },
  },
)

export type TenantConfig = ConfigOf<typeof tenantSection>

/** The tenants of a cluster. All nodes must have the same list. */
export const tenantItems = items(tenantSection, {
  ifEmpty: 'deliberate',
  help:
    'Tenants. If any are defined, every listener must belong to a tenant. All nodes must have ' +
    'the same tenants.',
})

/** Checks the tenants for duplicate ids and for duplicate or malformed domains. */
export function* validateTenants(tenants: readonly TenantConfig[]): Generator<Diagnostic> {
  const [seenIds, seenDomains] = [new Set<string>(), new Set<string>()]
  for (const tenant of tenants) {
    const { id } = tenant
    if (seenIds.has(id)) yield { at: 'tenants', text: `tenant ${id} is defined twice` }
    seenIds.add(id)
    for (const name of getTenantDomains(tenant)) {
      if (seenDomains.has(name)) yield { at: 'tenants', text: `domain ${name} is defined twice` }
      seenDomains.add(name)
    }
    const domainError = validateTenantDomains(tenant)
    if (domainError !== undefined) yield { at: 'tenants', text: domainError }
  }
}

/** Returns a tenant's domains, normalized for comparison with host names. */
export function getTenantDomains({ domains }: Pick<TenantConfig, 'domains'>): string[] {
  return [...new Set(domains.flatMap((domain) => parseDomain(domain) ?? []))]
}

/**
 * Checks that a tenant's domains are valid host names. This is separate from field validation so
 * that tenants stored by 0.2.0 with a malformed domain keep working.
 */
export function validateTenantDomains({ id, domains }: TenantConfig): string | undefined {
  const domainError = domains.find((domain) => parseDomain(domain) === undefined)
  if (domainError === undefined) return undefined
  return (
    `the domain ${JSON.stringify(domainError)} of tenant ${id} is not a host name; write it ` +
    'without scheme, port and path, as in acme.example.com'
  )
}

export function isAuthEnabled(auth: AuthConfig): boolean {
  return hasLocalKeys(auth) || auth.issuers.length > 0
}

/** Whether the auth section configures keys directly, as opposed to only through `issuers`. */
export function hasLocalKeys({ hmacSecretKey, rsaPublicKey, ecdsaPublicKey, jwks }: AuthConfig) {
  return hmacSecretKey.isSet || [rsaPublicKey, ecdsaPublicKey, jwks.endpoint].some(isNonEmpty)
}

function* validateAuth(auth: AuthConfig): Generator<Diagnostic> {
  const { hmacSecretKey, rsaPublicKey, ecdsaPublicKey, jwks, audience, issuer } = auth
  const needsKey = [audience, issuer].some(isNonEmpty) || auth.requireEndpoints
  const hasKey = hmacSecretKey.isSet || [rsaPublicKey, ecdsaPublicKey].some(isNonEmpty)
  if (jwks.endpoint !== '' && hasKey) {
    yield 'no other verification key can be set when JWKS.Endpoint is set'
  }
  if (hmacSecretKey.isSet && hmacSecretKey.byteLength < auth.minKeyBytes) {
    yield { at: 'hmac_secret_key', text: `hmac secret key ${describeTooShort(auth.minKeyBytes)}` }
  }
  if (isPublicKey(hmacSecretKey.reveal())) {
    const hint = 'set rsa_public_key, ecdsa_public_key or jwks instead'
    yield { at: 'hmac_secret_key', text: `hmac secret key ${PUBLIC_KEY_AS_SECRET_ERROR}; ${hint}` }
  }
  if (!hasLocalKeys(auth) && needsKey) yield 'missing verification key'
  yield* validateIssuers(auth.issuers, issuer)
  // Validate the keys here rather than per field. Field errors quote the value, which could be a
  // private key.
  yield* validatePublicKeys('rsa', rsaPublicKey, parseRsaKeys)
  yield* validatePublicKeys('ecdsa', ecdsaPublicKey, parseEcdsaKeys)
}

function* validateKeySetFiles({ jwks, issuers, minKeyBytes }: AuthConfig): Generator<Diagnostic> {
  yield* validateKeySetFile(jwks.endpoint, 'jwks', minKeyBytes)
  for (const { jwksUrl } of issuers) yield* validateKeySetFile(jwksUrl, 'issuers')
}

function* validateKeySetFile(
  endpoint: string,
  at: 'jwks' | 'issuers',
  minKeyBytes = 0,
): Generator<Diagnostic> {
  if (!/^file:/i.test(endpoint)) return
  try {
    const { keys } = parseJwks(readJwksFile(new URL(endpoint)), at === 'issuers')
    withoutShortKeys(keys, minKeyBytes)
  } catch (error) {
    yield { at, text: `the key set ${endpoint} is unusable: ${toError(error).message}` }
  }
}

function* validatePublicKeys(
  kind: string,
  pem: string,
  read: (pem: string) => readonly VerificationKey[],
): Generator<Diagnostic> {
  try {
    if (pem !== '') read(pem)
  } catch (error) {
    const message = `parse ${kind} public key: ${toError(error).message}`
    yield { at: `${kind}_public_key`, text: message }
  }
}

export function isNonEmpty(value: string): boolean {
  return value !== ''
}
