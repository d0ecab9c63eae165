import type { MuxConnection } from '#io/mux/mux-connection.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { GoAwayCode } from '#core/yamux/frame.ts'

/** How long to wait for the server to close an idle session after the listener's GoAway. */
const SERVER_CLOSE_WAIT_MS = 500

/**
 * Limits on duplicate sessions. Only a few of a process's tunnels hold duplicates at a time,
 * because each duplicate steers the load balancer for all of them.
 */
const DUPLICATES_PER_TUNNEL_MAX = 12
const DUPLICATE_HOLDERS_MAX = 2

/** A tunnel's replaced sessions, which are finishing their open streams. */
export class RetiredSessions {
  private readonly sessions = new Set<MuxConnection>()
  /**
   * Duplicate sessions that are kept open to steer a least-connections load balancer to another
   * node. They have not been sent a GoAway, so they still serve requests.
   */
  private readonly duplicates = new Set<MuxConnection>()
  private onEmpty: (() => void) | undefined
  private readonly duplicateHolders: Set<object>

  /** `duplicateHolders` is shared by all tunnels in the process. */
  constructor(duplicateHolders: Set<object>) {
    this.duplicateHolders = duplicateHolders
  }

  get canAddDuplicate(): boolean {
    return this.duplicates.size === 0
      ? this.duplicateHolders.size < DUPLICATE_HOLDERS_MAX
      : this.duplicates.size < DUPLICATES_PER_TUNNEL_MAX
  }

  get duplicateCount(): number {
    return this.duplicates.size
  }

  get isEmpty(): boolean {
    return this.sessions.size === 0
  }

  all(): Iterable<MuxConnection> {
    return this.sessions
  }

  add(session: MuxConnection): void {
    this.sessions.add(session)
  }

  /** Adds a session and sends GoAway on it. See `retireSession`. */
  retire(session: MuxConnection): void {
    this.sessions.add(session)
    retireSession(session)
  }

  /** Adds a duplicate session, which keeps serving requests until `goAway` is called. */
  addDuplicate(session: MuxConnection): void {
    this.sessions.add(session)
    this.duplicates.add(session)
    this.duplicateHolders.add(this)
  }

  /**
   * Adds a session whose node is unresponsive. The session refuses any streams that arrive after
   * the outage, because their requests may already have been retried elsewhere and must not run
   * twice.
   */
  addUnresponsive(session: MuxConnection): void {
    this.sessions.add(session)
    this.removeDuplicate(session)
    session.goAway()
  }

  /** Removes a session that has closed. */
  delete(session: MuxConnection): void {
    this.sessions.delete(session)
    this.removeDuplicate(session)
    if (this.sessions.size === 0) this.onEmpty?.()
  }

  /** Sends GoAway on all sessions, so that new requests go elsewhere. */
  goAway(): void {
    for (const session of this.sessions) session.retire()
    this.duplicates.clear()
    this.duplicateHolders.delete(this)
  }

  /** Resolves once every session has finished its streams and closed, or become unresponsive. */
  async drain(): Promise<void> {
    if (this.sessions.size === 0) return
    const allClosed = new Promise<void>((resolve) => {
      this.onEmpty = resolve
    })
    for (const session of this.sessions) shutDownSession(session)
    await allClosed
  }

  /** Closes all sessions immediately. */
  destroy(): void {
    for (const session of this.sessions) {
      session.close(GoAwayCode.normal, new YamuxError('closed'))
    }
  }

  private removeDuplicate(session: MuxConnection): void {
    this.duplicates.delete(session)
    if (this.duplicates.size === 0) this.duplicateHolders.delete(this)
  }
}

/**
 * Sends GoAway and closes the session once its streams are done. A stream that the server opened in
 * the meantime is refused, and the server retries its request on another upstream.
 */
function shutDownSession(session: MuxConnection): void {
  session.goAway()
  retireSession(session)
  session.session.closeWhenUnresponsive()
}

/**
 * Sends GoAway and closes the session once it is idle. Streams that raced with the GoAway are still
 * accepted, because the server cannot retry a request with a large body. Piko nodes close the idle
 * session themselves, but the Go Piko does not.
 */
export function retireSession(session: MuxConnection): void {
  session.retire()
  session.whenIdle(() => {
    const closeIfIdle = (): void => {
      if (session.session.streamCount > 0) retireSession(session)
      else session.close(GoAwayCode.normal, new YamuxError('closed'))
    }
    setTimeout(closeIfIdle, SERVER_CLOSE_WAIT_MS).unref()
  })
}
