import type { RawHeaders } from '#core/http/headers.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import type { LoginConfig } from '../../ingress/access/login-settings.ts'
import { Cookie } from '../../ingress/access/cookies.ts'
import { LoginCipher } from './login-cipher.ts'
import type { User } from './user.ts'

/** A login session as stored in the browser's cookie. Times are Unix time in ms. */
export interface Session extends User {
  readonly issuedAtMs: number
  readonly renewedAtMs: number
}

interface CachedSession {
  readonly text: string
  readonly siteId: string
  readonly session: Session
}

/**
 * The number of decrypted cookies cached per process. Each entry holds up to 4 KiB twice: encrypted
 * and decrypted.
 */
export const CACHE_SIZE_MAX = 4_096

/**
 * A cookie is renewed after this fraction of the idle timeout or this interval, whichever is
 * shorter.
 */
const RENEWAL_FRACTION = 0.1
const RENEWAL_INTERVAL_MS = 300_000

/**
 * The number of trailing cookie characters used as the cache key. They are part of the auth tag, so
 * they are effectively random, and much cheaper to hash than the whole cookie.
 */
const CACHE_KEY_LENGTH = 12

/** Returns an ID for a session that stays the same across renewals. */
export function getSessionId({ issuedAtMs, subject }: Session): string {
  return `${issuedAtMs} ${subject}`
}

/**
 * Manages one port's session cookies. A session is valid only for the site that it was issued for.
 */
export class Sessions {
  readonly cookie: Cookie
  /**
   * A marker cookie that is set at logout and cleared at the next login. It keeps the user logged
   * out even if an in-flight response sets the session cookie again.
   */
  readonly signedOutCookie: Cookie
  private readonly config: LoginConfig
  private readonly cipher: LoginCipher<Session>
  /**
   * Decrypts cookies sealed with `cluster.previous_secrets`. Those sessions are renewed
   * immediately.
   */
  private readonly previousCipher: LoginCipher<Session>
  private readonly encryptedWithOldSecret = new WeakSet<Session>()
  private readonly cache = new BoundedMap<string, CachedSession>(CACHE_SIZE_MAX)
  /** The time of each session's latest renewal seen by this process, by session ID. */
  private readonly renewals = new BoundedMap<string, number>(CACHE_SIZE_MAX)
  private readonly loggedOutSessions: { has(session: Session): boolean }

  constructor(
    port: string,
    config: LoginConfig,
    secrets: readonly string[],
    loggedOutSessions: Sessions['loggedOutSessions'] = new Set(),
  ) {
    this.loggedOutSessions = loggedOutSessions
    this.config = config
    this.cookie = new Cookie(`${port}-session`)
    this.signedOutCookie = new Cookie(`${port}-signed-out`)
    const purpose = ['session', port, config.issuer, config.clientId]
    this.cipher = new LoginCipher(secrets.slice(0, 1), purpose)
    this.previousCipher = new LoginCipher(secrets.slice(1), purpose)
  }

  get cachedCount(): number {
    return this.cache.size
  }

  /**
   * Returns the request's session, unless it has expired or been logged out. `prefix` is the site's
   * path prefix, which selects the cookie.
   */
  find(
    headers: Readonly<RawHeaders>,
    siteId: string,
    nowMs: number,
    prefix = '',
  ): Session | undefined {
    const text = this.cookie.forPathPrefix(prefix).read(headers)
    const signedOutCookie = this.signedOutCookie.forPathPrefix(prefix)
    if (text === undefined || signedOutCookie.read(headers) !== undefined) return undefined
    const session = this.decrypt(text, siteId)
    if (session === undefined || this.loggedOutSessions.has(session)) return undefined
    return nowMs < this.getExpiryMs(session) ? session : undefined
  }

  /**
   * Returns when the session of an open connection expires, given that the connection last carried
   * data at `usedAtMs`.
   */
  getConnectionExpiryMs(session: Session, usedAtMs: number): number {
    if (this.loggedOutSessions.has(session)) return 0
    const renewedAtMs = Math.max(usedAtMs, this.renewals.get(getSessionId(session)) ?? 0)
    return this.getExpiryMs({ issuedAtMs: session.issuedAtMs, renewedAtMs })
  }

  /** Returns the Set-Cookie value for a session that is renewed now. */
  buildSetCookie(
    session: Omit<Session, 'renewedAtMs'>,
    siteId: string,
    nowMs: number,
    prefix = '',
  ): string {
    const renewedSession = { ...session, renewedAtMs: nowMs }
    const cookie = this.cookie.forPathPrefix(prefix)
    return cookie.set(
      this.cipher.encrypt(renewedSession, siteId),
      this.getExpiryMs(renewedSession) - nowMs,
    )
  }

  /** Returns a Set-Cookie value that renews the session, or undefined if renewal is not due yet. */
  renewIfDue(session: Session, siteId: string, nowMs: number, prefix = ''): string | undefined {
    const renewAfterMs = Math.min(this.config.idleTimeoutMs * RENEWAL_FRACTION, RENEWAL_INTERVAL_MS)
    const isCookieFresh =
      nowMs - session.renewedAtMs < renewAfterMs && !this.encryptedWithOldSecret.has(session)
    if (isCookieFresh) return undefined
    this.recordRenewal(session, nowMs)
    return this.buildSetCookie(session, siteId, nowMs, prefix)
  }

  private recordRenewal(session: Session, atMs: number): void {
    const id = getSessionId(session)
    const latestMs = Math.max(atMs, this.renewals.get(id) ?? 0)
    this.renewals.delete(id)
    this.renewals.set(id, latestMs)
  }

  private getExpiryMs({
    issuedAtMs,
    renewedAtMs,
  }: Pick<Session, 'issuedAtMs' | 'renewedAtMs'>): number {
    return Math.min(issuedAtMs + this.config.lifetimeMs, renewedAtMs + this.config.idleTimeoutMs)
  }

  private decrypt(text: string, siteId: string): Session | undefined {
    const { cache } = this
    const cachedSession = cache.get(text.slice(-CACHE_KEY_LENGTH))
    if (cachedSession?.text === text && cachedSession.siteId === siteId)
      return cachedSession.session
    const currentKeySession = this.cipher.decrypt(text, siteId)
    const session = currentKeySession ?? this.previousCipher.decrypt(text, siteId)
    if (session === undefined) return undefined
    if (currentKeySession === undefined) this.encryptedWithOldSecret.add(session)
    this.recordRenewal(session, session.renewedAtMs)
    // Copy the string, because a slice would keep the whole request head in memory.
    const copiedText = Buffer.from(text, 'latin1').toString('latin1')
    cache.set(copiedText.slice(-CACHE_KEY_LENGTH), { text: copiedText, siteId, session })
    return session
  }
}
