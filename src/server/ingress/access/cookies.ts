import { hash } from 'node:crypto'
import { type RawHeaders, isHeader } from '#core/http/headers.ts'

/** Browsers accept a `__Host-` cookie only from the exact host (RFC 6265bis §4.1.3.2). */
const COOKIE_PREFIX = '__Host-piko-'

/**
 * Matches the names of Piko's cookies. Ignores case, as some browsers and frameworks do. Also
 * ignores a leading `=`, because a browser sends the nameless cookie `=name=value` back as
 * `name=value`.
 */
const PIKO_COOKIE = /^[\s=]*__host-piko-/i

/** Reads and writes a cookie that Piko sets, such as a session cookie. */
export class Cookie {
  private readonly name: string
  private readonly namePrefix: string

  constructor(name: string) {
    this.name = name
    this.namePrefix = `${COOKIE_PREFIX}${name}=`
  }

  /**
   * Returns this cookie's variant for a path prefix of a path-routed host. `__Host-` cookies cannot
   * be scoped with Path, so each prefix gets a different name.
   */
  forPathPrefix(prefix = ''): Cookie {
    if (prefix === '') return this
    return new Cookie(`${this.name}-${hash('sha256', prefix, 'hex').slice(0, 16)}`)
  }

  /** Returns the cookie's value from the request headers. */
  read(headers: Readonly<RawHeaders>): string | undefined {
    const { namePrefix } = this
    for (let i = 0; i < headers.length; i += 2) {
      if (!isHeader(headers[i] as string, 'cookie')) continue
      const line = headers[i + 1] as string
      for (
        let offset = line.indexOf(namePrefix);
        offset >= 0;
        offset = line.indexOf(namePrefix, offset + 1)
      ) {
        // Require a cookie boundary: a sibling host could set a cookie with this string inside its
        // name or value.
        if (offset > 0 && line[offset - 1] !== ';' && !line.startsWith('; ', offset - 2)) continue
        const end = line.indexOf(';', offset)
        return line.slice(offset + namePrefix.length, end < 0 ? line.length : end)
      }
    }
    return undefined
  }

  /**
   * Returns the cookie's value from a list of `name=value` pairs. A browser can have both a
   * partitioned and an unpartitioned cookie of one name, and sends the newer one last.
   */
  findNewest(pairs: readonly string[]): string | undefined {
    return pairs.findLast((pair) => pair.startsWith(this.namePrefix))?.slice(this.namePrefix.length)
  }

  /**
   * Returns a Set-Cookie value. SameSite is Lax because Strict would omit the cookie on the
   * redirect back from the IdP. A partitioned cookie (CHIPS) also works in a cross-site iframe, but
   * only under the top-level site where it was set.
   */
  set(value: string, maxAgeMs: number, { isPartitioned = false } = {}): string {
    const scope = isPartitioned ? 'SameSite=None; Partitioned' : 'SameSite=Lax'
    const seconds = Math.max(0, Math.ceil(maxAgeMs / 1_000))
    return `${this.namePrefix}${value}; Path=/; Max-Age=${seconds}; Secure; HttpOnly; ${scope}`
  }

  clear(): string {
    return this.set('', 0)
  }
}

/** Removes Piko's cookies from request headers. Returns the same array if there are none. */
export function withoutPikoCookies(headers: Readonly<RawHeaders>): Readonly<RawHeaders> {
  let keptHeaders: RawHeaders | undefined
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    const value = headers[i + 1] as string
    if (!isHeader(name, 'cookie') || !value.includes(COOKIE_PREFIX)) {
      keptHeaders?.push(name, value)
      continue
    }
    keptHeaders ??= headers.slice(0, i)
    const otherCookies = value.split(';').filter((cookie) => !PIKO_COOKIE.test(cookie))
    if (otherCookies.length > 0) keptHeaders.push(name, otherCookies.join(';').trimStart())
  }
  return keptHeaders ?? headers
}

/** Removes the Set-Cookie headers with which a service would set one of Piko's cookies. */
export function withoutForgedCookies(headers: RawHeaders, cookiePattern = PIKO_COOKIE): RawHeaders {
  let keptHeaders = headers
  for (let i = headers.length - 2; i >= 0; i -= 2) {
    if (!isHeader(headers[i] as string, 'set-cookie')) continue
    if (cookiePattern.test(headers[i + 1] as string)) keptHeaders = keptHeaders.toSpliced(i, 2)
  }
  return keptHeaders
}
