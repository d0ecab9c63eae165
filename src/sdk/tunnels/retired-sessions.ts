import type { MuxConnection } from '../../mux/mux-connection.ts'
import { YamuxError } from '../../yamux/errors.ts'
import { GoAwayCode } from '../../yamux/frame.ts'

/** How long the server may take to end an idle session after the listener's GoAway. */
const LEAVE_MS = 500

/** The sessions of a tunnel that another session replaces: they finish their open streams. */
export class RetiredSessions {
  private readonly sessions = new Set<MuxConnection>()
  /** Sessions that received no GoAway yet, so that they serve and a balancer counts them. */
  private readonly held = new Set<MuxConnection>()
  private emptied: (() => void) | undefined

  get heldCount(): number {
    return this.held.size
  }

  add(session: MuxConnection): void {
    this.sessions.add(session)
  }

  /** Adds a session that continues to serve until `goAway`. */
  hold(session: MuxConnection): void {
    this.sessions.add(session)
    this.held.add(session)
  }

  /**
   * Adds a session that has fallen silent. It refuses the streams that arrive after the outage:
   * their requests may have been served elsewhere long ago, and must not be repeated so late.
   */
  addSilent(session: MuxConnection): void {
    this.sessions.add(session)
    this.held.delete(session)
    session.goAway()
  }

  /** Removes a session that has ended. */
  delete(session: MuxConnection): void {
    this.sessions.delete(session)
    this.held.delete(session)
    if (this.sessions.size === 0) this.emptied?.()
  }

  /** New requests go to other sessions from now on. */
  goAway(): void {
    for (const session of this.sessions) session.retire()
    this.held.clear()
  }

  /** Resolves when all sessions have finished their streams and ended, or are silent. */
  async drain(): Promise<void> {
    if (this.sessions.size === 0) return
    const emptied = new Promise<void>((resolve) => {
      this.emptied = resolve
    })
    for (const session of this.sessions) leave(session)
    await emptied
  }

  /** Ends all sessions at once. */
  destroy(): void {
    for (const session of this.sessions) {
      session.close(GoAwayCode.normal, new YamuxError('closed'))
    }
  }
}

/**
 * Sends GoAway and ends the session when its streams are done. A stream that the server opened in
 * the meantime is refused, and the server sends its request to another upstream.
 */
function leave(session: MuxConnection): void {
  session.goAway()
  retire(session)
  session.session.endAtSilence()
}

/**
 * Like `leave`, for a listener that goes on serving. It accepts such a stream: the server cannot
 * send a long body again. Servers of this project end the session themselves, the Go Piko does not.
 */
export function retire(session: MuxConnection): void {
  session.retire()
  session.whenIdle(() => {
    const end = (): void => {
      if (session.session.streamCount > 0) retire(session)
      else session.close(GoAwayCode.normal, new YamuxError('closed'))
    }
    setTimeout(end, LEAVE_MS).unref()
  })
}
