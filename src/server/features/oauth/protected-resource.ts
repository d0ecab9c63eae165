import { withoutQuery } from '../../../log/field-selection.ts'
import { type LocalReply, localReply } from '../../../net/http/local-reply.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import { type Mount, RESOURCE_METADATA } from '../../hosts/host-paths.ts'
import type { AccessRule } from '../../access/rules/settings.ts'

/** The parameter that names a session of MCP's SSE transport, as the SDKs spell it. */
const SESSION = /^session_?id$/i

/** Where servers take the messages of the stream `/a/sse`: `/a/messages`, `/a/sse/message`. */
const MESSAGES = /(?:\/sse)?\/messages?\/?$/

/** Clients in browsers read these replies from any origin. They hold nothing private. */
const ANY_ORIGIN = { 'Access-Control-Allow-Origin': '*' }

/** The reply to a CORS preflight. It permits no cookies; `*` does not cover Authorization. */
export const PREFLIGHT_REPLY = localReply(204, {
  ...ANY_ORIGIN,
  'Access-Control-Allow-Methods': '*',
  'Access-Control-Allow-Headers': 'Authorization, *',
  'Access-Control-Max-Age': '600',
})

/**
 * The URL that a client asks for, and the rule that guards it.
 *
 * A server of MCP's SSE transport is one resource with two URLs. The client gets its token for the
 * stream, and the stream tells it where to post its messages:
 *
 *     GET  /sse                     the resource
 *     POST /messages?sessionId=…    the same token
 */
export class ProtectedResource {
  /** Undefined for a host that no operator gave to the endpoint. */
  private readonly origin: string | undefined
  private readonly method: string
  /** '' for the root. Like the query, it has nothing that a quoted string would have to escape. */
  private readonly path: string
  /** '', or it begins with `?`. */
  private readonly query: string
  private readonly rule: AccessRule
  /** The path of all that the rule covers, as clients write it. */
  private readonly rulePath: string

  constructor(
    origin: string | undefined,
    { method, target }: Pick<EdgeRequest, 'method' | 'target'>,
    rule: AccessRule,
    { prefix = '', isStripped = false }: Partial<Mount> = {},
  ) {
    const quotable = target.replaceAll(/[^!#-[\]-~]/g, escaped)
    const path = withoutQuery(quotable)
    this.origin = origin
    this.method = method
    this.path = path === '/' || path === '*' ? '' : path
    this.query = queryOf(quotable)
    this.rule = rule
    const longer = rule.path.length > prefix.length ? rule.path : prefix
    this.rulePath = isStripped ? prefix + rule.path : longer
  }

  /**
   * Whether a token with these audiences, in the form of `comparable`, is for this resource.
   * `ruleOf` gives the first rule for another target, if that leads to this endpoint.
   */
  accepts(found: readonly string[], ruleOf: (target: string) => AccessRule | undefined): boolean {
    const { origin, path, query } = this
    if (this.audiences().some((audience) => found.includes(audience))) return true
    if (origin === undefined) return false
    // A query may choose one of several tenants (RFC 8707 §2), so a token with one opens no other.
    if (found.includes(comparable(origin + path + query))) return true
    if (!this.isMessage() || !MESSAGES.test(path)) return false
    const target = path.replace(MESSAGES, '/sse')
    const stream = comparable(origin + target)
    if (!found.some((each) => withoutQuery(each) === stream && this.fitsQueryOf(each))) return false
    return ruleOf(target) === this.rule
  }

  /**
   * The audiences that count with any query: this URL, and the URL of all that the rule covers.
   * Other URLs above this one do not count, since a service may resolve `/mcp/../admin`.
   */
  audiences(): string[] {
    const { origin, path, rule } = this
    const own = origin === undefined ? [] : [origin + path, origin + this.rulePath]
    return [...own, ...rule.audiences].map(comparable)
  }

  /** RFC 9728 §3.2; undefined without an origin. */
  metadata(issuer: string): LocalReply | undefined {
    const { origin, path, query, rule } = this
    if (origin === undefined) return undefined
    const document = {
      resource: origin + path + query,
      authorization_servers: [issuer],
      bearer_methods_supported: ['header'],
      ...(rule.scopes.length > 0 && { scopes_supported: rule.scopes }),
    }
    const fields = {
      ...ANY_ORIGIN,
      'Content-Type': 'application/json',
      'Cache-Control': 'no-cache',
    }
    return localReply(200, fields, JSON.stringify(document))
  }

  /**
   * The refusal with the challenge of RFC 6750 §3 and RFC 9728 §5.1. That of a message names no
   * metadata, which would have to describe the message's URL (RFC 9728 §3.3). An MCP client then
   * fetches the metadata of its stream, and so renews the token that it had.
   */
  challenge(refusal: LocalReply, error?: 'invalid_token' | 'insufficient_scope'): LocalReply {
    const { origin, path, query, rule } = this
    const metadata = this.isMessage()
      ? undefined
      : origin && origin + RESOURCE_METADATA + path + query
    const parameters = Object.entries({
      error,
      scope: rule.scopes.join(' '),
      resource_metadata: metadata,
    })
      .flatMap(([name, value = '']) => (value === '' ? [] : `${name}="${value}"`))
      .join(', ')
    // A challenge needs one parameter at least.
    const challenge = `Bearer ${parameters || 'realm="piko"'}`
    const fields = { ...refusal.fields, 'WWW-Authenticate': challenge }
    return forAnyOrigin({ ...refusal, fields })
  }

  private isMessage(): boolean {
    if (this.method !== 'POST') return false
    return [...new URLSearchParams(this.query).keys()].some((name) => SESSION.test(name))
  }

  /** Servers drop the query of a stream from the URL for its messages, or repeat it there. */
  private fitsQueryOf(stream: string): boolean {
    const granted = new URLSearchParams(queryOf(stream))
    const isGranted = ([name, value]: [string, string]): boolean =>
      SESSION.test(name) || granted.getAll(name).includes(value)
    return granted.size === 0 || [...new URLSearchParams(this.query)].every(isGranted)
  }
}

export function forAnyOrigin(reply: LocalReply): LocalReply {
  const exposed = { 'Access-Control-Expose-Headers': 'WWW-Authenticate, Retry-After' }
  return { ...reply, fields: { ...reply.fields, ...ANY_ORIGIN, ...exposed } }
}

/** The target of the resource whose metadata a target names; undefined for other targets. */
export function describedTarget(target: string): string | undefined {
  if (!target.startsWith(RESOURCE_METADATA)) return undefined
  const rest = target.slice(RESOURCE_METADATA.length)
  if (rest === '' || rest.startsWith('?')) return `/${rest}`
  return rest.startsWith('/') ? rest : undefined
}

/** An audience without the case of its origin, a default port, and a slash that ends its path. */
export function comparable(audience: string): string {
  const [, origin, path = '', query = ''] =
    /^(https?:\/\/[\w.:-]+)(\/[^?]*)?(\?.*)?$/is.exec(audience) ?? []
  if (origin === undefined) return audience
  const plain = origin.toLowerCase().replace(/^(https:.*):443$|^(http:.*):80$/, '$1$2')
  return plain + path.replace(/\/$/, '') + query
}

/** With its `?`; '' if it is empty. */
function queryOf(url: string): string {
  const query = url.slice(withoutQuery(url).length)
  return query === '?' ? '' : query
}

/** Targets arrive as latin1, so a character is a byte. */
function escaped(character: string): string {
  return `%${Buffer.from(character, 'latin1').toString('hex').toUpperCase()}`
}
