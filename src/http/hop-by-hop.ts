import { readConnection } from './connection.ts'
import { type Fields, fieldValues, isField, listMembers } from './fields.ts'

/** The fields that manage a connection (RFC 9110 §7.6.1). HTTP/2 has none (RFC 9113 §8.2.2). */
export const CONNECTION_FIELDS: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])

/**
 * The fields that a proxy never passes on. Where the RFC leaves a choice, this follows
 * Go's httputil.ReverseProxy, which the Go Piko uses:
 *
 * - Proxy-Authenticate and Proxy-Authorization are dropped: they are for this proxy (§11.7).
 * - Trailer is kept, because trailers are forwarded (§6.6.2).
 * - TE is reduced to `trailers`, because trailers are forwarded (§10.1.4).
 *
 * HTTP2-Settings is dropped even if Connection does not name it: it belongs to an upgrade to h2c
 * (RFC 7540 §3.2.1), which is never forwarded.
 */
export const HOP_BY_HOP_FIELDS: readonly string[] = [
  ...CONNECTION_FIELDS,
  'http2-settings',
  'proxy-authenticate',
  'proxy-authorization',
]

/** The names by their length, which excludes most fields without a comparison. */
const BY_LENGTH: readonly (readonly string[])[] = Array.from(
  { length: Math.max(...HOP_BY_HOP_FIELDS.map(({ length }) => length)) + 1 },
  (_, length) => HOP_BY_HOP_FIELDS.filter((name) => name.length === length),
)

function isHopByHop(name: string): boolean {
  if (name.length >= BY_LENGTH.length) return false
  for (const known of BY_LENGTH[name.length] as string[]) if (isField(name, known)) return true
  return false
}

/**
 * Fields that are kept even if Connection names them: without its length a body would be read as a
 * second message, and without its Host a request would reach another service.
 */
const NEVER_NAMED_AWAY: ReadonlySet<string> = new Set(['content-length', 'host', 'trailer'])

const KEEP_NONE = (): boolean => false

/**
 * The fields without those of this hop: the ones above and the ones that Connection names. `keep`
 * returns whether a lower-case name is kept even if Connection names it.
 */
export function withoutHopByHop(
  fields: Readonly<Fields>,
  keep: (lowerName: string) => boolean = KEEP_NONE,
): Fields {
  const { names } = readConnection(fields)
  const kept: Fields = []
  let teSeen = false
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    if (name.length === 2 && isField(name, 'te')) {
      if (!teSeen && listMembers(fields, 'te').includes('trailers')) kept.push(name, 'trailers')
      teSeen = true
    } else if (!isHopByHop(name) && (names.size === 0 || !isNamed(name, names, keep))) {
      kept.push(name, fields[i + 1] as string)
    }
  }
  return kept
}

/**
 * The protocols in Upgrade, if Connection lists `upgrade` (§7.8). h2c is removed: the requests
 * after it would bypass all checks here (RFC 9113 §3.1 has withdrawn it).
 */
export function wantsUpgrade(fields: Readonly<Fields>): string | undefined {
  if (!readConnection(fields).upgrade) return undefined
  const protocols = fieldValues(fields, 'upgrade').join(', ')
  const granted = /h2c/i.test(protocols) ? withoutH2c(protocols) : protocols
  return granted === '' ? undefined : granted
}

/** Removes h2c and its drafts (`h2c-14`) from a list. */
function withoutH2c(protocols: string): string {
  const others = protocols.split(',').map((protocol) => protocol.trim())
  return others.filter((protocol) => !/^h2c(?:$|[-/])/i.test(protocol)).join(', ')
}

/** Whether Connection names the field and the field may be dropped. */
function isNamed(
  name: string,
  names: ReadonlySet<string>,
  keep: (lowerName: string) => boolean,
): boolean {
  const lowerName = name.toLowerCase()
  return names.has(lowerName) && !NEVER_NAMED_AWAY.has(lowerName) && !keep(lowerName)
}
