import type { Fields } from '../../../http/fields.ts'
import { BoundedMap } from '../../../std/bounded-map.ts'
import type { LoginConfig } from '../../access/login-settings.ts'
import { Cookie } from '../../access/cookies.ts'
import { Seal } from './seal.ts'
import type { User } from './user.ts'

/** A login as the browser's cookie holds it. Times are milliseconds since 1970. */
export interface Session extends User {
  readonly issuedAtMs: number
  readonly renewedAtMs: number
}

interface Opened {
  readonly text: string
  readonly place: string
  readonly session: Session
}

/** Cookies that one process keeps decrypted: at most 4 KiB each, twice. */
export const OPENED_MAX = 4_096

/** A cookie is renewed when this part of the idle timeout has passed, or this time. */
const RENEWAL_PART = 0.1
const RENEWAL_MS = 300_000

/** The end of the tag: as good as random, and much shorter to hash than the cookie. */
const KEY_LENGTH = 12

/** Names a session over all its renewals. */
export function sessionId({ issuedAtMs, subject }: Session): string {
  return `${issuedAtMs} ${subject}`
}

/** The session cookies of one port. A session is valid at the place that it was made for only. */
export class Sessions {
  readonly cookie: Cookie
  /**
   * Set from a logout until the next login. A response in flight may bring the session's
   * cookie back, but not take this one away.
   */
  readonly signedOut: Cookie
  private readonly config: LoginConfig
  private readonly seal: Seal<Session>
  /** Of `cluster.previous_secrets`. Its sessions are renewed at once. */
  private readonly previous: Seal<Session>
  private readonly ofPrevious = new WeakSet<Session>()
  private readonly opened = new BoundedMap<string, Opened>(OPENED_MAX)
  /** By `sessionId`: when this process last saw the session renewed. */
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

  /** The session of a request, unless it is over. `prefix`: see `Cookie.below`. */
  find(fields: Readonly<Fields>, place: string, nowMs: number, prefix = ''): Session | undefined {
    const text = this.cookie.below(prefix).read(fields)
    const signedOut = this.signedOut.below(prefix)
    if (text === undefined || signedOut.read(fields) !== undefined) return undefined
    const session = this.open(text, place)
    if (session === undefined || this.loggedOut.has(session)) return undefined
    return nowMs < this.endOf(session) ? session : undefined
  }

  /** When the session of an open connection ends, if that last carried bytes at `usedAtMs`. */
  endOfUse(session: Session, usedAtMs: number): number {
    if (this.loggedOut.has(session)) return 0
    const renewedAtMs = Math.max(usedAtMs, this.renewals.get(sessionId(session)) ?? 0)
    return this.endOf({ issuedAtMs: session.issuedAtMs, renewedAtMs })
  }

  /** The value of Set-Cookie for a session that is used now. */
  write(session: Omit<Session, 'renewedAtMs'>, place: string, nowMs: number, prefix = ''): string {
    const renewed = { ...session, renewedAtMs: nowMs }
    const cookie = this.cookie.below(prefix)
    return cookie.set(this.seal.close(renewed, place), this.endOf(renewed) - nowMs)
  }

  /** As `write`; undefined while the browser's cookie is recent. */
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
    // A slice would keep the whole head of its request in memory.
    const copy = Buffer.from(text, 'latin1').toString('latin1')
    opened.set(copy.slice(-KEY_LENGTH), { text: copy, place, session })
    return session
  }
}
