import { readConnection } from './connection.ts'
import { type Fields, fieldValues, isField, listMembers } from './fields.ts'

/**
 * Whether a field concerns one connection only (RFC 9110 §7.6.1). Where the RFC leaves a choice,
 * this follows Go's httputil.ReverseProxy, which the Go Piko uses:
 *
 * - Proxy-Authenticate and Proxy-Authorization are dropped: they are for this proxy (§11.7).
 * - Trailer is kept, because trailers are forwarded (§6.6.2).
 * - TE is reduced to `trailers`, because trailers are forwarded (§10.1.4).
 *
 * HTTP2-Settings is dropped even if Connection does not name it: it belongs to an upgrade to h2c
 * (RFC 7540 §3.2.1), which is never forwarded.
 */
function isHopByHop(name: string): boolean {
  switch (name.length) {
    case 7:
      return isField(name, 'upgrade')
    case 10:
      return isField(name, 'connection') || isField(name, 'keep-alive')
    case 14:
      return isField(name, 'http2-settings')
    case 16:
      return isField(name, 'proxy-connection')
    case 17:
      return isField(name, 'transfer-encoding')
    case 18:
      return isField(name, 'proxy-authenticate')
    case 19:
      return isField(name, 'proxy-authorization')
    default:
      return false
  }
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
