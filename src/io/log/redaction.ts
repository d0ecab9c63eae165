/** Finds the credentials in headers and URLs, for logs, traces, captures and the inspector. */

export const REDACTED = '[redacted]'

/** Matches anywhere in a name without its punctuation, so `X-AuthToken` equals `x_auth_token`. */
const CREDENTIAL_NAME = new RegExp(
  'authorization|bearer|cookie|token|secret|passw(or)?d|passphrase|credential|session|sessid|' +
    'jwt|oidcdata|assertion|[cx]srf|(api|auth|access|subscription|functions|master|private)key|' +
    '(key|auth|authentication|pass|pwd|otp)$|^x?sid$',
)

/** Headers whose names only resemble a credential's. */
const HARMLESS_NAME = new RegExp(
  '^(access-control-allow-credentials|sec-websocket-key)$|' +
    '^([a-z]+-)?(idempotency|cache|surrogate|public)-?key$|' +
    '^[a-z]+-ratelimit-([a-z]+-)?tokens(-(limit|remaining|reset))?$',
)

/** Headers that contain URLs. Like the request target, their queries may contain credentials. */
export const URL_HEADERS: ReadonlySet<string> = new Set([
  'referer',
  'location',
  'content-location',
  'refresh',
  // The original request target, as passed on by proxies in front of Piko.
  'x-forwarded-uri',
  'x-original-uri',
  'x-original-url',
  'x-rewrite-url',
  'x-envoy-original-path',
])

/**
 * A signed JWT, whose first two parts start with `{"` in Base64, or an encrypted one, which has
 * five parts. The lookbehind keeps the search linear.
 */
const JWT = /(?<![\w-])(?=[\w-]*?eyJ[\w-]{10})[\w-]+(?:\.eyJ[\w-]*\.[\w-]*|(?:\.[\w-]*){4})/g
/** A bearer token, but not a challenge such as `Bearer realm="api"` (RFC 6750 §2.1, §3). */
const BEARER_TOKEN = /\bbearer +(?![\w-]+=[^=, ])[^ ]/i
const BASIC_CREDENTIALS = /^basic +([a-z\d+/]+=*)$/i
/** Longer than the words in the name of a WebSocket subprotocol. */
const OPAQUE_WORD = /[\w+/=-]{24}/
const PATH_PARAMETER = /;([^;/=]*)=[^;/]*/g

/** Where a header can hold a credential: it is one, or its value has to be examined. */
export type HeaderKind = 'credential' | 'url' | 'subprotocols' | 'other'

export function classifyHeader(lowerName: string): HeaderKind {
  const name = lowerName.replaceAll('_', '-')
  if (URL_HEADERS.has(name)) return 'url'
  if (name === 'sec-websocket-protocol') return 'subprotocols'
  return isCredentialName(name) && !HARMLESS_NAME.test(name) ? 'credential' : 'other'
}

/** Returns a header's value without credentials. */
export function redactHeaderValue(kind: HeaderKind, value: string): string {
  if (kind === 'credential') return REDACTED
  if (kind === 'url' || /^https?:\/\//i.test(value)) return redactUrl(value)
  // Browsers cannot set other headers on a WebSocket, so clients send tokens as subprotocols.
  const hasTokenProtocol =
    kind === 'subprotocols' && (OPAQUE_WORD.test(value) || value.split(',').some(isCredentialName))
  return hasTokenProtocol || hasCredentialShape(value) ? REDACTED : value
}

/** Whether all or part of this header's value is redacted. */
export function hasSecretValue(lowerName: string, value: string): boolean {
  return redactHeaderValue(classifyHeader(lowerName), value) !== value
}

/** Returns a request target's path, without JWTs and parameters such as `;jsessionid=`. */
export function redactTarget(target: string): string {
  let path = withoutQuery(target)
  // This runs for every logged request, and few paths contain either.
  if (path.includes('eyJ')) path = path.replaceAll(JWT, REDACTED)
  if (!path.includes(';')) return path
  return path.replaceAll(PATH_PARAMETER, (parameter, name: string) =>
    isCredentialName(name) ? `;${name}=${REDACTED}` : parameter,
  )
}

/** Strips the query from a URL or request target. */
export function withoutQuery(target: string): string {
  const queryIndex = target.indexOf('?')
  return queryIndex === -1 ? target : target.slice(0, queryIndex)
}

/** Also strips the userinfo and the fragment. OAuth can put tokens in the fragment. */
function redactUrl(url: string): string {
  return redactTarget(url.replace(/[?#].*/s, '').replace(/(?<=\/\/)[^/]*@/, ''))
}

function isCredentialName(name: string): boolean {
  return CREDENTIAL_NAME.test(name.toLowerCase().replaceAll(/[^a-z]/g, ''))
}

function hasCredentialShape(value: string): boolean {
  if (BEARER_TOKEN.test(value) || (value.includes('eyJ') && value.search(JWT) !== -1)) return true
  const [, base64] = BASIC_CREDENTIALS.exec(value) ?? []
  return base64 !== undefined && Buffer.from(base64, 'base64').includes(':')
}
