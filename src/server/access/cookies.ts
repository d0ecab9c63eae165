import { hash } from 'node:crypto'
import { type Fields, isField } from '../../http/fields.ts'

/** Browsers take a cookie with `__Host-` from this very host only (RFC 6265bis §4.1.3.2). */
const PREFIX = '__Host-piko-'

/** Browsers and frameworks differ on case, and send a cookie without a name as its value. */
const OWN_COOKIE = /^[\s=]*__host-piko-/i

/** Fields by which a CDN keeps a response in spite of Cache-Control (RFC 9213). */
const FOR_SHARED_CACHES = /^(?:.+-cache-control|surrogate-control|x-accel-expires)$/i

/** A directive that lets shared caches keep a response, or all of it but some fields. */
const SHARING = /(?:^|,)\s*(?:public|s-maxage|private)\s*(?:=\s*(?:"[^"]*"|[^,]*))?\s*(?=,|$)/gi

/** One of Piko's cookies. */
export class Cookie {
  private readonly name: string
  private readonly start: string

  constructor(name: string) {
    this.name = name
    this.start = `${PREFIX}${name}=`
  }

  /** The cookie for a path of a host with paths. `__Host-` allows no Path, so the names differ. */
  below(prefix = ''): Cookie {
    if (prefix === '') return this
    return new Cookie(`${this.name}-${hash('sha256', prefix, 'hex').slice(0, 16)}`)
  }

  /** Its value in a request. */
  read(fields: Readonly<Fields>): string | undefined {
    const { start } = this
    for (let i = 0; i < fields.length; i += 2) {
      if (!isField(fields[i] as string, 'cookie')) continue
      const line = fields[i + 1] as string
      for (let at = line.indexOf(start); at >= 0; at = line.indexOf(start, at + 1)) {
        // A sibling host can set a cookie that has this text within its name or value.
        if (at > 0 && line[at - 1] !== ';' && !line.startsWith('; ', at - 2)) continue
        const end = line.indexOf(';', at)
        return line.slice(at + start.length, end < 0 ? line.length : end)
      }
    }
    return undefined
  }

  /** The value of a Set-Cookie field. With Strict, the way back from the provider would lack it. */
  set(value: string, lastsMs: number): string {
    const seconds = Math.max(0, Math.ceil(lastsMs / 1_000))
    return `${this.start}${value}; Path=/; Max-Age=${seconds}; Secure; HttpOnly; SameSite=Lax`
  }

  clear(): string {
    return this.set('', 0)
  }
}

/** The fields of a request without Piko's cookies; the same list if it has none. */
export function withoutOwnCookies(fields: Readonly<Fields>, own = OWN_COOKIE): Readonly<Fields> {
  let kept: Fields | undefined
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const value = fields[i + 1] as string
    if (!isField(name, 'cookie') || !value.includes(PREFIX)) {
      kept?.push(name, value)
      continue
    }
    kept ??= fields.slice(0, i)
    const others = value.split(';').filter((cookie) => !own.test(cookie))
    if (others.length > 0) kept.push(name, others.join(';').trimStart())
  }
  return kept ?? fields
}

/** The fields of a service's response without those that would set a cookie of Piko's. */
export function withoutForgedCookies(fields: Fields, own = OWN_COOKIE): Fields {
  let kept = fields
  for (let i = fields.length - 2; i >= 0; i -= 2) {
    if (!isField(fields[i] as string, 'set-cookie')) continue
    if (own.test(fields[i + 1] as string)) kept = kept.toSpliced(i, 2)
  }
  return kept
}

/**
 * The fields of a response that only the browser may keep. Shared caches know that of responses to
 * Authorization (RFC 9111 §3.5), but not of those to a cookie.
 */
export function keptPrivate(fields: Readonly<Fields>): Fields {
  const kept: Fields = []
  let directives = 'private'
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const value = fields[i + 1] as string
    if (isField(name, 'cache-control')) {
      const others = value.replace(SHARING, '').replace(/^[\s,]+/, '')
      if (others !== '') directives += `, ${others}`
    } else if (name.length < 15 || !FOR_SHARED_CACHES.test(name)) kept.push(name, value)
  }
  kept.push('Cache-Control', directives)
  return kept
}
