import {
  ENDPOINT_HEADER,
  LEGACY_ENDPOINT_HEADER,
  TOKEN_HEADER,
} from '#core/protocol/piko-headers.ts'

/**
 * Classifies client identity headers and Piko's own headers. Whether one is forwarded depends on
 * how far the client is trusted (docs/reference/forwarded-headers.md).
 */
export type HeaderKind =
  | 'ordinary'
  /** Selects the endpoint. Forwarded to the service. */
  | 'endpoint'
  /** Carries the Piko token. */
  | 'token'
  /** Any other Piko header, or a look-alike of one. Never forwarded. */
  | 'private'
  | 'authorization'
  | 'host'
  | 'forwarded-for'
  | 'forwarded-host'
  | 'forwarded-proto'
  /** Any other header that identifies the client. */
  | 'identity'
  /** A name that some servers treat as one of these headers, such as `X_Real_IP`. */
  | 'look-alike'

/** Maps exact header names to their kind. */
const HEADER_KINDS: Readonly<Record<string, HeaderKind>> = {
  host: 'host',
  authorization: 'authorization',
  [ENDPOINT_HEADER]: 'endpoint',
  [LEGACY_ENDPOINT_HEADER]: 'endpoint',
  [TOKEN_HEADER]: 'token',
  'x-forwarded-for': 'forwarded-for',
  'x-forwarded-host': 'forwarded-host',
  'x-forwarded-proto': 'forwarded-proto',
}

/**
 * Client identity headers used by proxies, CDNs and cloud providers. All `x-forwarded-` headers
 * also count.
 */
export const IDENTITY_HEADERS = [
  'ali-cdn-real-ip',
  'cdn-src-ip',
  'cf-connecting-ip',
  'cf-connecting-ipv6',
  'cf-pseudo-ipv4',
  'client-ip',
  'fastly-client-ip',
  'fly-client-ip',
  'forwarded',
  'forwarded-for',
  'front-end-https',
  'incap-client-ip',
  'proxy-client-ip',
  'remote-addr',
  'remote-user',
  'true-client-ip',
  'wl-proxy-client-ip',
  'x-appengine-user-ip',
  'x-azure-clientip',
  'x-azure-socketip',
  'x-client-ip',
  'x-cluster-client-ip',
  'x-envoy-external-address',
  'x-host',
  'x-original-forwarded-for',
  'x-original-host',
  'x-originating-ip',
  'x-real-ip',
  'x-remote-addr',
  'x-remote-ip',
  'x-remote-user',
  'x-scheme',
] as const

const FORWARDED_PREFIX = 'x-forwarded-'
const PIKO_PREFIXES = ['x-piko-', 'x-pico-'] as const

/** Known names indexed by length, so that most request headers need few comparisons. */
const NAMES_BY_LENGTH: readonly (readonly string[] | undefined)[] = indexByLength([
  ...Object.keys(HEADER_KINDS),
  ...IDENTITY_HEADERS,
])

/**
 * Classifies a header by name, ignoring case. Also detects look-alike names, such as `X_Real_IP`
 * for `X-Real-IP`.
 */
export function getHeaderKind(name: string): HeaderKind {
  const candidates = NAMES_BY_LENGTH[name.length]
  if (candidates !== undefined) {
    for (const candidate of candidates) {
      const match = matchPrefix(name, candidate)
      if (match !== 'none') return getMatchedKind(candidate, match)
    }
  }
  const firstCharCode = name.charCodeAt(0)
  return firstCharCode === LOWER_X || firstCharCode === UPPER_X ? getPrefixKind(name) : 'ordinary'
}

/**
 * Whether `name` equals `lowerName`, ignoring case and treating any punctuation as `-`, as some
 * servers do.
 */
export function isHeaderVariant(name: string, lowerName: string): boolean {
  return name.length === lowerName.length && matchPrefix(name, lowerName) !== 'none'
}

/** Like `isHeaderVariant`, for many names and prefixes in one pass. */
function compileVariants(names: readonly string[], prefixes: readonly string[]): RegExp {
  const alternatives = [...names.map((name) => `${name}$`), ...prefixes].join('|')
  return new RegExp(`^(?:${alternatives.replaceAll('-', '[^a-z0-9]')})`, 'i')
}

/**
 * The identity headers that forward auth servers use. Piko reads them from the auth response. It
 * also strips them from client requests, because a service configured for that auth server trusts
 * them.
 */
export const FORWARD_AUTH_CONVENTIONS = [
  // Traefik's convention, which Piko also uses.
  { prefix: 'x-forwarded-', user: 'user', separator: ',', others: ['preferred-username'] },
  // oauth2-proxy
  { prefix: 'x-auth-request-', user: 'user', separator: ',', others: 'all' },
  // Authelia
  { prefix: 'remote-', user: 'user', separator: ',', others: ['name'] },
  { prefix: 'x-authentik-', user: 'username', separator: '|', others: 'all' },
] as const

const FORWARD_AUTH_HEADER_PREFIXES = FORWARD_AUTH_CONVENTIONS.flatMap(
  ({ prefix, others: otherHeaders }) => (otherHeaders === 'all' ? prefix : []),
)
const FORWARD_AUTH_HEADER_NAMES = FORWARD_AUTH_CONVENTIONS.flatMap(
  ({ prefix, user, others: otherHeaders }) =>
    [user, 'email', 'groups', ...(otherHeaders === 'all' ? [] : otherHeaders)].map(
      (name) => prefix + name,
    ),
)
const FORWARD_AUTH_HEADER = compileVariants(FORWARD_AUTH_HEADER_NAMES, FORWARD_AUTH_HEADER_PREFIXES)

/**
 * Whether `name` is a forward auth identity header, including variants such as `X_Forwarded_User`.
 */
export function isForwardAuthHeader(name: string): boolean {
  return FORWARD_AUTH_HEADER.test(name)
}

/** The header prefixes of Grafana and Gitea, Cloudflare Access, Google IAP, AWS ALB and Azure. */
const AUTH_PROXY_HEADER = compileVariants(
  [],
  [
    'x-webauth-',
    'cf-access-authenticated-user-',
    'x-goog-authenticated-user-',
    'x-amzn-oidc-identity',
    'x-ms-client-principal',
  ],
)

/** Whether an authenticating proxy names the user in this header, without a signature. */
export function isAuthProxyHeader(name: string): boolean {
  return isForwardAuthHeader(name) || AUTH_PROXY_HEADER.test(name)
}

function getMatchedKind(candidate: string, match: 'exact' | 'look-alike'): HeaderKind {
  const kind = HEADER_KINDS[candidate] ?? 'identity'
  if (match === 'exact') return kind
  return kind === 'endpoint' || kind === 'token' ? 'private' : 'look-alike'
}

function getPrefixKind(name: string): HeaderKind {
  const forwardedPolicy = matchPrefix(name, FORWARDED_PREFIX)
  if (forwardedPolicy !== 'none') return forwardedPolicy === 'exact' ? 'identity' : 'look-alike'
  for (const prefix of PIKO_PREFIXES) if (matchPrefix(name, prefix) !== 'none') return 'private'
  return 'ordinary'
}

/**
 * Tests whether `name` starts with `lowerName`, either exactly or as a look-alike that differs only
 * in punctuation. A client could use a look-alike to spoof an identity header. Servers that expose
 * headers as CGI variables convert every `-` to `_` (RFC 3875 §4.1.18), and some convert all other
 * punctuation too, so they read `X_Real.IP` as `X-Real-IP`.
 */
function matchPrefix(name: string, lowerName: string): 'exact' | 'look-alike' | 'none' {
  if (name.length < lowerName.length) return 'none'
  let isExact = true
  for (let i = 0; i < lowerName.length; i++) {
    const lowerCharCode = lowerName.charCodeAt(i)
    const code = name.charCodeAt(i)
    if (code === lowerCharCode) continue
    if (lowerCharCode === DASH) {
      if (isAlphanumeric(code)) return 'none'
      isExact = false
    } else if (code < UPPER_A || code > UPPER_Z || code + CASE_OFFSET !== lowerCharCode) {
      return 'none'
    }
  }
  return isExact ? 'exact' : 'look-alike'
}

function isAlphanumeric(code: number): boolean {
  const lowerCharCode = code | CASE_OFFSET
  return (
    (lowerCharCode >= LOWER_A && lowerCharCode <= LOWER_Z) || (code >= DIGIT_0 && code <= DIGIT_9)
  )
}

function indexByLength(names: readonly string[]): (readonly string[] | undefined)[] {
  const table: string[][] = []
  for (const name of names) (table[name.length] ??= []).push(name)
  return Array.from(table)
}

const DASH = 0x2d
const DIGIT_0 = 0x30
const DIGIT_9 = 0x39
const UPPER_A = 0x41
const UPPER_Z = 0x5a
const UPPER_X = 0x58
const LOWER_A = 0x61
const LOWER_X = 0x78
const LOWER_Z = 0x7a
const CASE_OFFSET = 0x20
