import type { ClientHttp2Session } from 'node:http2'

const IDLE_SESSIONS_MAX = 256
const IDLE_TIMEOUT_MS = 30_000

interface IdleSession {
  readonly session: ClientHttp2Session
  readonly expiresAtMs: number
}

/**
 * The HTTP/2 bridge's sessions that carry no request. The most recently used session is reused
 * first, so that the surplus of a burst expires even under steady traffic.
 */
export class IdleHttp2Sessions {
  /** Ordered by expiry, the earliest first. */
  private readonly entries: IdleSession[] = []
  /** Set whenever there are entries. Fires no later than the first one expires. */
  private timer: NodeJS.Timeout | undefined

  /** Keeps a session for reuse, or closes it if there is no room. */
  add(session: ClientHttp2Session): void {
    if (this.entries.length >= IDLE_SESSIONS_MAX) return session.close()
    this.entries.push({ session, expiresAtMs: performance.now() + IDLE_TIMEOUT_MS })
    this.timer ??= this.scheduleExpiry(IDLE_TIMEOUT_MS)
  }

  /** Removes and returns a session that is still open, if there is one. */
  take(): ClientHttp2Session | undefined {
    for (;;) {
      const session = this.entries.pop()?.session
      if (session === undefined || (!session.closed && !session.destroyed)) return session
    }
  }

  private scheduleExpiry(delayMs: number): NodeJS.Timeout {
    return setTimeout(() => this.closeExpired(), delayMs).unref()
  }

  private closeExpired(): void {
    const { entries } = this
    const nowMs = performance.now()
    while (entries[0] !== undefined && entries[0].expiresAtMs <= nowMs)
      entries.shift()?.session.close()
    this.timer = entries[0] && this.scheduleExpiry(entries[0].expiresAtMs - nowMs)
  }
}
