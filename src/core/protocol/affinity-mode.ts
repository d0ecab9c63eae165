/**
 * Session affinity: which requests are routed to the same listener of an endpoint.
 *
 *     none             no affinity
 *     client           all requests from one client IP
 *     header:<name>    all requests with the same value of a header
 *     cookie:<name>    all requests from one browser, identified by a cookie that Piko sets
 *     mcp              all requests in one Model Context Protocol session
 */
export interface AffinityMode {
  readonly kind: 'none' | 'client' | 'header' | 'cookie' | 'mcp'
  /** The lower-case header name or the cookie name. Empty for the other kinds. */
  readonly name: string
}

export const NO_AFFINITY: AffinityMode = { kind: 'none', name: '' }

export const AFFINITY_MODES = 'none, client, header:<name>, cookie:<name>, mcp'

/**
 * Matches the modes that take a name. Header and cookie names are HTTP tokens (RFC 9110 §5.6.2, RFC
 * 6265 §4.1.1).
 */
const NAMED_MODE = /^(header|cookie):([\w!#$%&'*+.^`|~-]{1,64})$/

/** Returns undefined if `text` is not a valid affinity mode. */
export function parseAffinityMode(text: string): AffinityMode | undefined {
  if (text === 'none' || text === 'client' || text === 'mcp') return { kind: text, name: '' }
  const [, kind, name = ''] = NAMED_MODE.exec(text) ?? []
  if (kind === 'header') return { kind, name: name.toLowerCase() }
  return kind === 'cookie' ? { kind, name } : undefined
}

export function formatAffinityMode({ kind, name }: AffinityMode): string {
  return name === '' ? kind : `${kind}:${name}`
}
