import { withoutQuery } from '#io/log/redaction.ts'
import { type LocalReply, localReply } from '#io/net/http/local-reply.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import { type Mount, RESOURCE_METADATA_PATH } from '../../ingress/hosts/host-paths.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'

/** The session query parameter of MCP's SSE transport, in the spellings that the SDKs use. */
const SESSION_PARAMETER = /^session_?id$/i

/**
 * Matches the paths at which MCP servers accept messages. For the SSE stream `/a/sse`, these
 * include `/a/messages` and `/a/sse/message`.
 */
const MESSAGE_PATH = /(?:\/sse)?\/messages?\/?$/

/**
 * A CORS header that lets any origin read the OAuth metadata and error responses. They contain
 * nothing private.
 */
const ANY_ORIGIN_HEADER = { 'Access-Control-Allow-Origin': '*' }

/**
 * The reply to a CORS preflight. It does not allow cookies. Authorization is listed explicitly
 * because `*` does not cover it.
 */
export const PREFLIGHT_REPLY = localReply(204, {
  ...ANY_ORIGIN_HEADER,
  'Access-Control-Allow-Methods': '*',
  'Access-Control-Allow-Headers': 'Authorization, *',
  'Access-Control-Max-Age': '600',
})

/**
 * An OAuth protected resource: the requested URL and the access rule that guards it.
 *
 * An MCP server with the SSE transport is one resource with two URLs. The client gets its token for
 * the stream, and the stream tells the client where to post its messages:
 *
 *     GET  /sse                     the resource
 *     POST /messages?sessionId=…    the same token
 */
export class ProtectedResource {
  /** The resource's origin. Undefined if the request's host is not configured for this endpoint. */
  private readonly origin: string | undefined
  private readonly method: string
  /** The request path, or '' for the root. Escaped for use inside a quoted header parameter. */
  private readonly path: string
  /** The escaped query string including the `?`, or '' if there is none. */
  private readonly query: string
  private readonly rule: AccessRule
  /** The path prefix that the rule covers, as seen by clients. */
  private readonly rulePath: string

  constructor(
    origin: string | undefined,
    { method, target }: Pick<EdgeRequest, 'method' | 'target'>,
    rule: AccessRule,
    { prefix = '', isPrefixStripped = false }: Partial<Mount> = {},
  ) {
    const escapedTarget = target.replaceAll(/[^!#-[\]-~]/g, percentEncode)
    const path = withoutQuery(escapedTarget)
    this.origin = origin
    this.method = method
    this.path = path === '/' || path === '*' ? '' : path
    this.query = getQueryString(escapedTarget)
    this.rule = rule
    const longerPath = rule.path.length > prefix.length ? rule.path : prefix
    this.rulePath = isPrefixStripped ? prefix + rule.path : longerPath
  }

  /**
   * Whether a token with these normalized audiences is valid for this resource. `findRule` looks up
   * the access rule for another URL of the same endpoint.
   */
  accepts(
    tokenAudiences: readonly string[],
    findRule: (target: string) => AccessRule | undefined,
  ): boolean {
    const { origin, path, query } = this
    if (this.getAudiences().some((audience) => tokenAudiences.includes(audience))) return true
    if (origin === undefined) return false
    // A query string may select a tenant (RFC 8707 §2), so a token issued for one query is not
    // valid for another.
    if (tokenAudiences.includes(normalizeAudience(origin + path + query))) return true
    if (!this.isMcpMessage() || !MESSAGE_PATH.test(path)) return false
    const target = path.replace(MESSAGE_PATH, '/sse')
    const stream = normalizeAudience(origin + target)
    if (
      !tokenAudiences.some(
        (audience) => withoutQuery(audience) === stream && this.matchesStreamQuery(audience),
      )
    )
      return false
    return findRule(target) === this.rule
  }

  /**
   * Returns the audiences that are accepted with any query string: this URL, and the URL prefix
   * that the rule covers. Other ancestor URLs are not accepted. Otherwise a token for `/mcp` would
   * be valid for `/mcp/../admin`, which a service may resolve to `/admin`.
   */
  getAudiences(): string[] {
    const { origin, path, rule } = this
    const resourceUrls = origin === undefined ? [] : [origin + path, origin + this.rulePath]
    return [...resourceUrls, ...rule.audiences].map(normalizeAudience)
  }

  /**
   * Returns the protected resource metadata (RFC 9728 §3.2), or undefined if there is no origin.
   */
  buildMetadataReply(issuer: string): LocalReply | undefined {
    const { origin, path, query, rule } = this
    if (origin === undefined) return undefined
    const document = {
      resource: origin + path + query,
      authorization_servers: [issuer],
      bearer_methods_supported: ['header'],
      ...(rule.scopes.length > 0 && { scopes_supported: rule.scopes }),
    }
    const headers = {
      ...ANY_ORIGIN_HEADER,
      'Content-Type': 'application/json',
      'Cache-Control': 'no-cache',
    }
    return localReply(200, headers, JSON.stringify(document))
  }

  /**
   * Adds a WWW-Authenticate challenge to an error response (RFC 6750 §3, RFC 9728 §5.1).
   *
   * For an MCP message POST, the challenge omits the metadata URL, because that metadata would have
   * to describe the message URL (RFC 9728 §3.3). The MCP client then fetches the metadata of its
   * SSE stream instead, and renews its existing token.
   */
  challenge(rejection: LocalReply, error?: 'invalid_token' | 'insufficient_scope'): LocalReply {
    const { origin, path, query, rule } = this
    const metadata = this.isMcpMessage()
      ? undefined
      : origin && origin + RESOURCE_METADATA_PATH + path + query
    const parameters = Object.entries({
      error,
      scope: rule.scopes.join(' '),
      resource_metadata: metadata,
    })
      .flatMap(([name, value = '']) => (value === '' ? [] : `${name}="${value}"`))
      .join(', ')
    // A challenge needs at least one parameter.
    const challenge = `Bearer ${parameters || 'realm="piko"'}`
    const headers = { ...rejection.headers, 'WWW-Authenticate': challenge }
    return withCorsHeaders({ ...rejection, headers })
  }

  private isMcpMessage(): boolean {
    if (this.method !== 'POST') return false
    return [...new URLSearchParams(this.query).keys()].some((name) => SESSION_PARAMETER.test(name))
  }

  /**
   * Whether the query string of this MCP message matches that of its SSE stream URL. MCP servers
   * either drop the stream's query from the message URL or repeat it there.
   */
  private matchesStreamQuery(stream: string): boolean {
    const streamParameters = new URLSearchParams(getQueryString(stream))
    const isStreamParameter = ([name, value]: [string, string]): boolean =>
      SESSION_PARAMETER.test(name) || streamParameters.getAll(name).includes(value)
    return (
      streamParameters.size === 0 || [...new URLSearchParams(this.query)].every(isStreamParameter)
    )
  }
}

export function withCorsHeaders(reply: LocalReply): LocalReply {
  const exposeHeaders = { 'Access-Control-Expose-Headers': 'WWW-Authenticate, Retry-After' }
  return { ...reply, headers: { ...reply.headers, ...ANY_ORIGIN_HEADER, ...exposeHeaders } }
}

/**
 * Given the URL of a protected resource metadata request, returns the path and query of the
 * resource that it describes. Returns undefined for any other URL.
 */
export function parseMetadataTarget(target: string): string | undefined {
  if (!target.startsWith(RESOURCE_METADATA_PATH)) return undefined
  const rest = target.slice(RESOURCE_METADATA_PATH.length)
  if (rest === '' || rest.startsWith('?')) return `/${rest}`
  return rest.startsWith('/') ? rest : undefined
}

/**
 * Normalizes an audience for comparison: lowercases the origin, and removes a default port and a
 * trailing slash.
 */
export function normalizeAudience(audience: string): string {
  const [, origin, path = '', query = ''] =
    /^(https?:\/\/[\w.:-]+)(\/[^?]*)?(\?.*)?$/is.exec(audience) ?? []
  if (origin === undefined) return audience
  const normalizedOrigin = origin.toLowerCase().replace(/^(https:.*):443$|^(http:.*):80$/, '$1$2')
  return normalizedOrigin + path.replace(/\/$/, '') + query
}

/** Returns the query string including its `?`, or '' if it is empty. */
function getQueryString(url: string): string {
  const query = url.slice(withoutQuery(url).length)
  return query === '?' ? '' : query
}

/** Percent-encodes one character. Targets are decoded as latin1, so each character is one byte. */
function percentEncode(character: string): string {
  return `%${Buffer.from(character, 'latin1').toString('hex').toUpperCase()}`
}
