/**
 * How requests that belong together reach the same listener of an endpoint:
 *
 *     none             they need not
 *     client           all requests of one client address
 *     header:<name>    all requests with the same value of a field
 *     cookie:<name>    all requests of one browser, by a cookie that Piko sets
 *     mcp              all requests of one session of the Model Context Protocol
 */
export interface AffinityMode {
  readonly kind: 'none' | 'client' | 'header' | 'cookie' | 'mcp'
  /** Of the field, in lower case, or of the cookie; '' for the other kinds. */
  readonly name: string
}

export const NO_AFFINITY: AffinityMode = { kind: 'none', name: '' }

export const AFFINITY_MODES = 'none, client, header:<name>, cookie:<name>, mcp'

/** Names of fields and cookies are tokens (RFC 9110 §5.6.2, RFC 6265 §4.1.1). */
const NAMED = /^(header|cookie):([\w!#$%&'*+.^`|~-]{1,64})$/

/** Undefined when `text` is no mode. */
export function parseAffinityMode(text: string): AffinityMode | undefined {
  if (text === 'none' || text === 'client' || text === 'mcp') return { kind: text, name: '' }
  const [, kind, name = ''] = NAMED.exec(text) ?? []
  if (kind === 'header') return { kind, name: name.toLowerCase() }
  return kind === 'cookie' ? { kind, name } : undefined
}

export function formatAffinityMode({ kind, name }: AffinityMode): string {
  return name === '' ? kind : `${kind}:${name}`
}
