import { hash } from 'node:crypto'
import { type Fields, isField } from '../../http/fields.ts'

/** Browsers accept a `__Host-` cookie only from the exact host (RFC 6265bis §4.1.3.2). */
const PREFIX = '__Host-piko-'

/**
 * Matches Piko's cookies loosely: browsers and frameworks differ in case handling, and a nameless
 * cookie is sent as just its value.
 */
const OWN_COOKIE = /^[\s=]*__host-piko-/i

/** Headers that make a CDN cache a response regardless of Cache-Control (RFC 9213). */
const FOR_SHARED_CACHES = /^(?:.+-cache-control|surrogate-control|x-accel-expires)$/i

/**
 * Cache-Control directives that let shared caches store a response, possibly without some of its
 * headers.
 */
const SHARING = /(?:^|,)\s*(?:public|s-maxage|private)\s*(?:=\s*(?:"[^"]*"|[^,]*))?\s*(?=,|$)/gi

/** One of Piko's cookies. */
export class Cookie {
  private readonly name: string
  private readonly start: string

  constructor(name: string) {
    this.name = name
    this.start = `${PREFIX}${name}=`
  }

  /**
   * Returns this cookie's variant for a path prefix of a path-routed host. `__Host-` cookies cannot
   * be scoped with Path, so each prefix gets a different name.
   */
  below(prefix = ''): Cookie {
    if (prefix === '') return this
    return new Cookie(`${this.name}-${hash('sha256', prefix, 'hex').slice(0, 16)}`)
  }

  /** Returns the cookie's value from the request headers. */
  read(fields: Readonly<Fields>): string | undefined {
    const { start } = this
    for (let i = 0; i < fields.length; i += 2) {
      if (!isField(fields[i] as string, 'cookie')) continue
      const line = fields[i + 1] as string
      for (let at = line.indexOf(start); at >= 0; at = line.indexOf(start, at + 1)) {
        // Require a cookie boundary: a sibling host could set a cookie with this string inside its
        // name or value.
        if (at > 0 && line[at - 1] !== ';' && !line.startsWith('; ', at - 2)) continue
        const end = line.indexOf(';', at)
        return line.slice(at + start.length, end < 0 ? line.length : end)
      }
    }
    return undefined
  }

  /**
   * Returns a Set-Cookie value. SameSite is Lax because Strict would omit the cookie on the
   * redirect back from the IdP.
   */
  set(value: string, lastsMs: number): string {
    const seconds = Math.max(0, Math.ceil(lastsMs / 1_000))
    return `${this.start}${value}; Path=/; Max-Age=${seconds}; Secure; HttpOnly; SameSite=Lax`
  }

  clear(): string {
    return this.set('', 0)
  }
}

/** Removes Piko's cookies from request headers. Returns the same array if there are none. */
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

/** Removes the Set-Cookie headers with which a service would set one of Piko's cookies. */
export function withoutForgedCookies(fields: Fields, own = OWN_COOKIE): Fields {
  let kept = fields
  for (let i = fields.length - 2; i >= 0; i -= 2) {
    if (!isField(fields[i] as string, 'set-cookie')) continue
    if (own.test(fields[i + 1] as string)) kept = kept.toSpliced(i, 2)
  }
  return kept
}

/**
 * Rewrites response headers so that only the browser may cache the response. Shared caches assume
 * this for requests with Authorization (RFC 9111 §3.5), but not for cookie-authenticated ones.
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
