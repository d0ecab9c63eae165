import { isObject } from '#std/shape.ts'
import type { ApiErrorCode } from './api-error-codes.ts'

/** Identifies an error of any port. Only the admin API sends its codes; the rest are inferred. */
export type ServerErrorCode =
  | ApiErrorCode
  | 'endpoint-not-permitted'
  | 'host-not-permitted'
  | 'missing-endpoint'
  | 'no-upstream'
  | 'ambiguous-endpoint'
  | 'upstream-unreachable'
  | 'http-only-endpoint'
  | 'tls-required'
  | 'wrong-port'
  | 'approval-pending'
  | 'agent-removed'
  | 'enrolled-under-other-name'
  | 'acme-challenge-failed'

/** An error that a node reported. */
export interface ServerError {
  /** Undefined if the node sent none and the string is unknown. A newer node may send others. */
  readonly code: ServerErrorCode | undefined
  /** The text to show to people. */
  readonly message: string
  /** The value of the pattern's `subject` group, such as the port in a `wrong-port` error. */
  readonly subject?: string | undefined
}

/**
 * Maps `error` strings to codes. This is the only place that may inspect the text of a Piko error.
 * It serves the responses that have no `code`: those of the proxy and upstream ports, of the Go
 * Piko, of the admin API up to 0.5.0, and of RPCs up to 0.6.0. A node never looks up its own text.
 * The first match wins. `replacement` rewrites the match.
 */
const ERROR_STRINGS: readonly (readonly [RegExp, ServerErrorCode, replacement?: string])[] = [
  // Authentication, on every port.
  [/^missing authorization$/, 'missing-authorization'],
  [/^(?:invalid authorization|unsupported auth type)$/, 'invalid-authorization'],
  [/^invalid token$/, 'invalid-token'],
  [/^expired token$/, 'expired-token'],
  [/^revoked token$/, 'revoked-token'],
  [/^no mapping matches the token$/, 'unmapped-token'],
  [/^unknown tenant$/, 'unknown-tenant'],
  [/^endpoint not permitted$/, 'endpoint-not-permitted'],
  [/^host not permitted/, 'host-not-permitted'],

  // The proxy and upstream ports.
  [/^missing endpoint id$/, 'missing-endpoint'],
  [/^no available upstreams$/, 'no-upstream'],
  [/^ambiguous endpoint$/, 'ambiguous-endpoint'],
  [/^upstream unreachable(?:: (?<subject>.*))?$/s, 'upstream-unreachable'],
  [/^the endpoint serves HTTP: /, 'http-only-endpoint'],
  [/^this port speaks TLS: use https$/, 'tls-required'],
  [/^this is the (?<subject>proxy|upstream|admin|gossip) port;/, 'wrong-port'],
  [/^the agent waits for the approval of an operator/, 'approval-pending'],
  [/^an operator has removed the agent$/, 'agent-removed'],
  [/\bthis key pair is enrolled as (?<subject>[a-z\d-]+)/, 'enrolled-under-other-name'],

  // The admin API and the RPCs of older nodes. Add nothing here: new errors carry their message.
  [/^admin scope required: .* must be write$/, 'insufficient-scope', '$&; this token is read-only'],
  [/^no operation .*/s, 'unknown-operation', 'the node is too old for this command'],
  [/^this path has .* only; .*/, 'method-not-allowed', 'the node is too old for this command'],
  [/^(no tenant .*); GET \/api\/v1\/tenants .*/s, 'tenant-not-found', '$1'],
  [/; (?:GET \/api\/v1\/\S+|piko status certificates) lists .*$/, 'not-found', ''],
  [
    /^the query has no "dry_run".*/,
    'node-too-old',
    'the node is too old to preview a change; upgrade it, or skip the preview with --yes',
  ],
  [
    /^types\[0\] must be (?!.*admin\.action).*/,
    'node-too-old',
    '$&; this node is too old for admin.action',
  ],
  [
    /^it would never apply: .*/,
    'rule-shadowed',
    '$&; narrow that rule (see "piko rule list"), or use a name that sorts first',
  ],
  [
    /^no other node can take its tunnels$/,
    'conflict',
    'the node cannot be drained, because no other node can take its tunnels; ' +
      'a single node can be restarted without a drain',
  ],
  [
    /reaches (\d+) of the (\d+) nodes that count, which is no majority(.*)"piko status members"/,
    'no-quorum',
    'reaches only $1 of the $2 voters$3"piko cluster members"',
  ],
  [/"piko status members"/, 'no-quorum', '"piko cluster members"'],
  [/needs networks or public$/, 'conflict', 'needs --networks or --public'],
  [
    /^(\S+) overlaps the endpoints of another agent$/,
    'conflict',
    'the endpoint pattern "$1" overlaps the endpoints of another device',
  ],
  [
    /^(\S+) is online with another key pair$/,
    'conflict',
    'another device is online under the name $1; stop or delete that device first',
  ],
  [
    /^tenant auth disabled$/,
    'invalid-request',
    'auth needs a key, a JWKS or an issuer; for a tenant without keys, omit auth or unset it',
  ],
  [/^endpoint is no list: /, 'invalid-request', '"endpoint" must not be a list; '],
  [
    /^endpoint is a URL: .*/,
    'invalid-request',
    '"endpoint" must be an endpoint ID, such as wiki, not a URL; a path belongs in "path"',
  ],
  [/^tenant matches nothing: /, 'invalid-request', '"tenant" is not a valid tenant ID; '],
  [/not an address or a network/, 'invalid-request', 'an item is not an IP address or CIDR range'],
  [/^allow: (\w+) needs (\w+)$/, 'invalid-request', 'a rule that allows "$1" must also set "$2"'],
  [/ (is|are) for the protocol(s?) /, 'invalid-request', ' can be set only with the protocol$2 '],
  [
    /^the url names no endpoint; .*/,
    'invalid-request',
    'the URL does not map to an endpoint; also pass "endpoint"',
  ],

  // The `last_error` of an automatic certificate, which may quote the CA.
  [/\bvalidat(?:e|ions)\b|\bchallenge\b/, 'acme-challenge-failed'],
]

/** Longer strings are not looked up, which bounds the time that the patterns can take. */
const ERROR_LENGTH_MAX = 2_000

/** Looks up the code of an `error` string, and rewords it if it is outdated. */
export function identifyError(error: string): ServerError {
  if (error.length > ERROR_LENGTH_MAX) return { code: undefined, message: error }
  for (const [pattern, code, replacement] of ERROR_STRINGS) {
    const match = pattern.exec(error)
    if (match === null) continue
    const message = replacement === undefined ? error : error.replace(pattern, replacement)
    return { code, message, subject: match.groups?.['subject'] }
  }
  return { code: undefined, message: error }
}

/** Reads the parsed JSON body of an error response. Returns undefined if it is not Piko's. */
export function readServerError(body: unknown): ServerError | undefined {
  if (!isObject(body)) return undefined
  const { error, code, message } = body
  if (typeof error !== 'string') return undefined
  return typeof code === 'string' && typeof message === 'string'
    ? { code: code as ServerErrorCode, message }
    : identifyError(error)
}

/** The `error` of an agent's 503, and the text with which it resets a refused connection. */
export const AGENT_MEMORY_ERROR = 'the agent is low on memory'

/** Whether a request's failure reason is an agent's refusal for lack of memory. */
export function isAgentMemoryLow(reason: string | undefined): boolean {
  return reason?.endsWith(AGENT_MEMORY_ERROR) === true
}
