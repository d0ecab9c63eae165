import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { headerValue, headerValues, withoutHeader } from '#core/http/headers.ts'
import type { RequestHead } from '#core/http1/head/head-parser.ts'
import { DAY_MS } from '#std/duration.ts'

export const SESSION_TTL_MS = DAY_MS

/** Not `__Host-piko-`: that prefix requires HTTPS, and a node's login strips such cookies. */
const COOKIE_PREFIX = 'piko_password='
/** The expiry in Unix milliseconds, and its signature. */
const COOKIE_VALUE = /^(\d{1,16})\.([\w-]{43})$/
/** A sibling host can add cookies of the same name, so more than one is verified. */
const COOKIES_MAX = 4

/** Issues and verifies the cookies of clients that have sent a listener's password. */
export class PasswordSessions {
  /** Random, because a key derived from the password would allow offline guessing. */
  private readonly key = randomBytes(32)

  /** Returns the Set-Cookie value for a new session. */
  issue({ headers }: RequestHead): string {
    const expiry = String(Date.now() + SESSION_TTL_MS)
    const isSecure = /^https\b/i.test(headerValue(headers, 'x-forwarded-proto') ?? '')
    const attributes = `Path=/; HttpOnly; SameSite=Lax${isSecure ? '; Secure' : ''}`
    return `${COOKIE_PREFIX}${expiry}.${this.sign(expiry)}; ${attributes}`
  }

  /** Removes the session cookie. Returns the session's remaining time, or 0 if there is none. */
  takeRemainingMs(head: RequestHead): number {
    const line = headerValues(head.headers, 'cookie').join(';')
    if (!line.includes(COOKIE_PREFIX)) return 0
    const cookies = line.split(/; */)
    const otherCookies = cookies.filter((cookie) => !cookie.startsWith(COOKIE_PREFIX))
    head.headers = withoutHeader(head.headers, 'cookie')
    if (otherCookies.length > 0) head.headers.push('Cookie', otherCookies.join('; '))
    const sessions = cookies.filter((cookie) => cookie.startsWith(COOKIE_PREFIX))
    return Math.max(0, ...sessions.slice(-COOKIES_MAX).map((cookie) => this.getRemainingMs(cookie)))
  }

  private getRemainingMs(cookie: string): number {
    const [, expiry, signature] = COOKIE_VALUE.exec(cookie.slice(COOKIE_PREFIX.length)) ?? []
    if (expiry === undefined || signature === undefined) return 0
    const isAuthentic = timingSafeEqual(Buffer.from(signature), Buffer.from(this.sign(expiry)))
    return isAuthentic ? Number(expiry) - Date.now() : 0
  }

  private sign(expiry: string): string {
    return createHmac('sha256', this.key).update(expiry).digest('base64url')
  }
}
