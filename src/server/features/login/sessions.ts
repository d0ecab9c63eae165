import type { Fields } from '../../../http/fields.ts'
import { BoundedMap } from '../../../std/bounded-map.ts'
import type { LoginConfig } from '../../access/login-settings.ts'
import { Cookie } from '../../access/cookies.ts'
import { Seal } from './seal.ts'
import type { User } from './user.ts'

/** A login session as stored in the browser's cookie. Times are Unix time in ms. */
export interface Session extends User {
  readonly issuedAtMs: number
  readonly renewedAtMs: number
}

interface Opened {
  readonly text: string
  readonly place: string
  readonly session: Session
}

/**
 * The number of decrypted cookies cached per process. Each entry holds up to 4 KiB twice: encrypted
 * and decrypted.
 */
export const OPENED_MAX = 4_096

/**
 * A cookie is renewed after this fraction of the idle timeout or this interval, whichever is
 * shorter.
 */
const RENEWAL_PART = 0.1
const RENEWAL_MS = 300_000

/**
 * The cache key is the cookie's last characters. They are part of the auth tag, so they are
 * effectively random, and much cheaper to hash than the whole cookie.
 */
const KEY_LENGTH = 12

/** Returns an ID for a session that stays the same across renewals. */
export function sessionId({ issuedAtMs, subject }: Session): string {
  return `${issuedAtMs} ${subject}`
}

/**
 * Manages one port's session cookies. A session is valid only for the site that it was issued for.
 */
export class Sessions {
  readonly cookie: Cookie
  /**
   * A cookie that is set from logout until the next login. An in-flight response may restore the
   * session cookie, but cannot remove this one.
   */
  readonly signedOut: Cookie
  private readonly config: LoginConfig
  private readonly seal: Seal<Session>
  /**
   * Decrypts cookies sealed with `cluster.previous_secrets`. Those sessions are renewed
   * immediately.
   */
  private readonly previous: Seal<Session>
  private readonly ofPrevious = new WeakSet<Session>()
  private readonly opened = new BoundedMap<string, Opened>(OPENED_MAX)
  /** The latest renewal of each session that this process has seen, by `sessionId`. */
  private readonly renewals = new BoundedMap<string, number>(OPENED_MAX)
  private readonly loggedOut: { has(session: Session): boolean }

  constructor(
    port: string,
    config: LoginConfig,
    secrets: readonly string[],
    loggedOut: Sessions['loggedOut'] = new Set(),
  ) {
    this.loggedOut = loggedOut
    this.config = config
    this.cookie = new Cookie(`${port}-session`)
    this.signedOut = new Cookie(`${port}-signed-out`)
    const purpose = ['session', port, config.issuer, config.clientId]
    this.seal = new Seal(secrets.slice(0, 1), purpose)
    this.previous = new Seal(secrets.slice(1), purpose)
  }

  get openedCount(): number {
    return this.opened.size
  }

  /**
   * Returns the request's session, unless it has expired or logged out. For `prefix`, see `Cookie`.
   */
  find(fields: Readonly<Fields>, place: string, nowMs: number, prefix = ''): Session | undefined {
    const text = this.cookie.below(prefix).read(fields)
    const signedOut = this.signedOut.below(prefix)
    if (text === undefined || signedOut.read(fields) !== undefined) return undefined
    const session = this.open(text, place)
    if (session === undefined || this.loggedOut.has(session)) return undefined
    return nowMs < this.endOf(session) ? session : undefined
  }

  /**
   * Returns when the session of an open connection expires, given that the connection last carried
   * data at `usedAtMs`.
   */
  endOfUse(session: Session, usedAtMs: number): number {
    if (this.loggedOut.has(session)) return 0
    const renewedAtMs = Math.max(usedAtMs, this.renewals.get(sessionId(session)) ?? 0)
    return this.endOf({ issuedAtMs: session.issuedAtMs, renewedAtMs })
  }

  /** Returns the Set-Cookie value for a session that is renewed now. */
  write(session: Omit<Session, 'renewedAtMs'>, place: string, nowMs: number, prefix = ''): string {
    const renewed = { ...session, renewedAtMs: nowMs }
    const cookie = this.cookie.below(prefix)
    return cookie.set(this.seal.close(renewed, place), this.endOf(renewed) - nowMs)
  }

  /** Like `write`, but returns undefined if the browser's cookie does not need renewing yet. */
  renewal(session: Session, place: string, nowMs: number, prefix = ''): string | undefined {
    const afterMs = Math.min(this.config.idleTimeoutMs * RENEWAL_PART, RENEWAL_MS)
    const isRecent = nowMs - session.renewedAtMs < afterMs && !this.ofPrevious.has(session)
    if (isRecent) return undefined
    this.noteRenewal(session, nowMs)
    return this.write(session, place, nowMs, prefix)
  }

  private noteRenewal(session: Session, atMs: number): void {
    const id = sessionId(session)
    const latestMs = Math.max(atMs, this.renewals.get(id) ?? 0)
    this.renewals.delete(id)
    this.renewals.set(id, latestMs)
  }

  private endOf({ issuedAtMs, renewedAtMs }: Pick<Session, 'issuedAtMs' | 'renewedAtMs'>): number {
    return Math.min(issuedAtMs + this.config.lifetimeMs, renewedAtMs + this.config.idleTimeoutMs)
  }

  private open(text: string, place: string): Session | undefined {
    const { opened } = this
    const known = opened.get(text.slice(-KEY_LENGTH))
    if (known?.text === text && known.place === place) return known.session
    const current = this.seal.open(text, place)
    const session = current ?? this.previous.open(text, place)
    if (session === undefined) return undefined
    if (current === undefined) this.ofPrevious.add(session)
    this.noteRenewal(session, session.renewedAtMs)
    // Copy the string, because a slice would keep the whole request head in memory.
    const copy = Buffer.from(text, 'latin1').toString('latin1')
    opened.set(copy.slice(-KEY_LENGTH), { text: copy, place, session })
    return session
  }
}
